// Checks the default update order of services with an HTTP route, and that an update keeps their routes served.

import test, { type ExecutionContext } from 'ava';
import { servesRoutes } from '../../../../manager/model/routes/route-readiness.ts';
import { serviceRoutesOf } from '../../../../manager/model/routes/routes.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { ServiceSpec, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { type Behaviour, SimulatedCluster } from '../../../support/leader.ts';
import { nodeFixture, serviceFixture } from '../../../support/objects.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

type Fields = NonNullable<Parameters<typeof ServiceSpec.fromPartial>[0]>;

const ROUTE = { 'shoal.http.host': 'shop.test' };
const DATA = { type: 'bind', source: '/data', target: '/data' };
const WRITES: Fields = { task: { container: { mounts: [DATA] } } };
const NEVER = Number.POSITIVE_INFINITY;
const imageOf = (task: Task) => task.spec?.container?.image;

function specOf(image: string, { task, labels, ...fields }: Fields = {}): ServiceSpec {
  return ServiceSpec.fromPartial({
    name: 'web',
    mode: { $case: 'replicated', value: { replicas: 1 } },
    ...fields,
    labels: { ...ROUTE, ...labels },
    task: { ...task, container: { ...task?.container, image } },
  });
}

/** Starts a service on one node. `seen` has the extremes of its serving and running tasks since then. */
async function start(t: ExecutionContext, fields: Fields = {}, automaticOrder = true) {
  const cluster = await SimulatedCluster.start({ nodes: 1 });
  t.teardown(() => cluster.stopLeading());
  const id = await cluster.create(
    serviceFixture({ spec: specOf('web:1', fields), automaticOrder }),
  );
  await cluster.until(() => cluster.serving(id).length > 0);
  await cluster.run(100);
  const seen = { fewest: NEVER, most: 0 };
  cluster.onStep = () => {
    seen.fewest = Math.min(seen.fewest, cluster.tasks(id).filter(servesRoutes).length);
    seen.most = Math.max(seen.most, cluster.running(id).length);
  };
  const update = (next: Fields = fields, behaviour: Partial<Behaviour> = {}) => {
    cluster.behaviour = (task) => (imageOf(task) === 'web:2' ? behaviour : {});
    return cluster.update(id, () => specOf('web:2', next));
  };
  const until = (state: string) =>
    cluster.until(() => cluster.service(id).updateStatus?.state === state);
  return { cluster, id, seen, update, until };
}

const START_FIRST = { fewest: 1, most: 2 };
const STOP_FIRST = { fewest: 0, most: 1 };

for (const [name, before, after, expected] of [
  ['no settings', {}, {}, START_FIRST],
  ['update settings without an order', {}, { update: { parallelism: 2 } }, START_FIRST],
  ['a tmpfs', {}, { task: { container: { mounts: [{ type: 'tmpfs' }] } } }, START_FIRST],
  [
    'a read-only mount',
    {},
    { task: { container: { mounts: [{ ...DATA, readOnly: true }] } } },
    START_FIRST,
  ],
  ['the order stop-first', {}, { update: { order: 'stop-first' } }, STOP_FIRST],
  ['a new writable mount', {}, WRITES, STOP_FIRST],
  ['a writable mount that is removed', WRITES, {}, STOP_FIRST],
  [
    'a host port',
    {},
    { endpoint: { ports: [{ targetPort: 9, publishMode: 'host' }] } },
    STOP_FIRST,
  ],
  ['a per-node limit', {}, { task: { placement: { maxReplicasPerNode: 5 } } }, STOP_FIRST],
  ['stop-after', {}, { labels: { 'shoal.partition': 'stop-after 1m' } }, STOP_FIRST],
  [
    'a device',
    {},
    { task: { container: { labels: { 'shoal.devices': '/dev/ttyS0' } } } },
    STOP_FIRST,
  ],
] satisfies [string, Fields, Fields, object][]) {
  test(`an update with ${name} runs at most ${expected.most} tasks`, async (t) => {
    const { seen, update, until } = await start(t, before);
    await update(after);
    await until('completed');
    t.deepEqual(seen, expected);
  });
}

test('a service that had its route in an earlier version still updates stop-first', async (t) => {
  const { seen, update, until } = await start(t, {}, false);
  await update();
  await until('completed');
  t.deepEqual(seen, STOP_FIRST);
});

test('a service whose network another service joins updates stop-first', async (t) => {
  const { cluster, seen, update, until } = await start(t);
  const task = { container: { labels: { 'shoal.network-of': 'web' } } };
  await cluster.create(serviceFixture({ spec: { name: 'app', task } }));
  await update();
  await until('completed');
  t.deepEqual(seen, STOP_FIRST);
});

for (const [name, behaviour] of [
  ['cannot be pulled', { end: { state: TaskState.REJECTED, afterMs: 0 } }],
  ['never becomes healthy', { startMs: 45_000, end: { state: TaskState.FAILED, afterMs: 0 } }],
  [
    'exits before it listens',
    { listensMs: NEVER, end: { state: TaskState.FAILED, afterMs: 9_000 } },
  ],
] satisfies [string, Partial<Behaviour>][]) {
  test(`a version that ${name} pauses the update, and the old task keeps serving`, async (t) => {
    const { seen, update, until } = await start(t);
    await update({}, behaviour);
    await until('paused');
    t.is(seen.fewest, 1);
  });
}

test('a version without a route that never becomes healthy pauses the update too', async (t) => {
  const { cluster, id, until } = await start(t);
  cluster.behaviour = () => ({ startMs: 90_000, end: { state: TaskState.FAILED, afterMs: 0 } });
  await cluster.update(id, () => ({ ...specOf('web:2'), labels: {} }));
  await cluster.run(89_000);
  t.is(cluster.service(id).updateStatus?.state, 'updating');
  await until('paused');
  t.is(cluster.tasks(id).filter(({ status }) => status?.state === TaskState.FAILED).length, 1);
});

test('the old task serves until the new one listens, also under a new leader', async (t) => {
  const { cluster, id, seen, update, until } = await start(t);
  await update({}, { silentMs: 30_000, listensMs: 40_000 });
  await cluster.run(35_000);
  await cluster.stopLeading();
  cluster.lead();
  await cluster.run(100);
  t.is(cluster.service(id).updateStatus?.state, 'updating');
  await until('completed');
  t.deepEqual(seen, START_FIRST);
});

test('a version that never listens is rolled back at the deadline', async (t) => {
  const fields = {
    update: { failureAction: 'rollback' },
    labels: { 'shoal.update-deadline': '2s' },
  };
  const { cluster, id, seen, update, until } = await start(t, fields);
  await update(fields, { listensMs: NEVER });
  await until('rollback_completed');
  t.is(seen.fewest, 1);
  t.deepEqual(cluster.serving(id).map(imageOf), ['web:1']);
});

for (const [order, expected] of [
  ['', START_FIRST],
  ['stop-first', STOP_FIRST],
] as const) {
  test(`a rollback follows the update order "${order}"`, async (t) => {
    const { cluster, id, seen, until } = await start(t, { update: { order } });
    const service = cluster.service(id);
    const updateStatus = {
      state: 'rollback_started',
      startedAtMs: cluster.nowMs,
      completedAtMs: 0,
      message: '',
    };
    const spec = specOf('web:0');
    await cluster.fixture.writer.write([
      updateAction('service', {
        ...service,
        spec,
        previousSpec: service.spec,
        specVersion: 2,
        updateStatus,
      }),
    ]);
    await until('rollback_completed');
    t.deepEqual(seen, expected);
  });
}

test('further updates keep the task that serves, not a newer one that only runs', async (t) => {
  const { cluster, id, seen } = await start(t);
  cluster.behaviour = (task) => (imageOf(task) === 'web:1' ? {} : { listensMs: NEVER });
  for (let version = 2; version < 20; version++) {
    await cluster.update(id, () => specOf(`web:${version}`));
    await cluster.run(1_000);
  }
  t.is(seen.fewest, 1);
});

for (const [name, labels, end] of [
  ['exits after the monitor period', {}, { state: TaskState.FAILED, afterMs: 9_000 }],
  ['misses the deadline', { 'shoal.update-deadline': '9s' }, undefined],
] as const) {
  test(`stop-first rolls back a version that never listens and ${name}`, async (t) => {
    const fields = { ...WRITES, labels, update: { failureAction: 'rollback' } };
    const { cluster, id, update, until } = await start(t, fields);
    await update(fields, { listensMs: NEVER, end });
    await until('rollback_completed');
    t.deepEqual(cluster.serving(id).map(imageOf), ['web:1']);
  });
}

test('an update does not wait for a port that the old task never opened', async (t) => {
  const cluster = await SimulatedCluster.start({
    nodes: 1,
    behaviour: () => ({ listensMs: NEVER }),
  });
  t.teardown(() => cluster.stopLeading());
  const id = await cluster.create(serviceFixture({ spec: specOf('web:1', WRITES) }));
  await cluster.until(() => cluster.serving(id).length > 0);
  await cluster.update(id, () => specOf('web:2', WRITES));
  await cluster.until(() => cluster.service(id).updateStatus?.state === 'completed');
  t.deepEqual(cluster.running(id).map(imageOf), ['web:2']);
});

test('the proxies hold requests until the only task listens', async (t) => {
  const { cluster, id, update, until } = await start(t, WRITES);
  const item = () => serviceRoutesOf(cluster.fixture.store, cluster.service(id));
  await update(WRITES, { listensMs: 10_000 });
  await cluster.until(() => cluster.serving(id).some((task) => imageOf(task) === 'web:2'));
  t.like(item(), {
    hold: true,
    notListening: { taskIds: cluster.serving(id).map((task) => task.id) },
  });
  await until('completed');
  t.like(item(), { hold: false, notListening: undefined });
});

/** Returns the fields of a service whose tasks each reserve a share of the node's memory. */
function reserving(share: number, replicas: number): Fields {
  const memoryBytes = Math.floor(share * (nodeFixture().description?.resources?.memoryBytes ?? 0));
  return {
    mode: { $case: 'replicated', value: { replicas } },
    task: { resources: { reservations: { memoryBytes } } },
  };
}

for (const [name, fields, expected] of [
  ['no capacity for another task', reserving(0.6, 1), STOP_FIRST],
  ['a full node', reserving(0.3, 3), { fewest: 2, most: 3 }],
  ['capacity for one more task', reserving(0.24, 3), { fewest: 3, most: 4 }],
  [
    'an anti-affinity to itself',
    { labels: { 'shoal.place-apart': 'web' } },
    { fewest: 0, most: 2 },
  ],
  [
    'a global service on a full node',
    { ...reserving(0.6, 1), mode: { $case: 'global', value: {} } },
    STOP_FIRST,
  ],
] satisfies [string, Fields, object][]) {
  test(`an update completes with ${name}`, async (t) => {
    const { cluster, seen, update, until } = await start(t, fields);
    await update();
    cluster.behaviour = () => ({ stopMs: 2_000 });
    await until('completed');
    t.deepEqual(seen, expected);
  });
}

test('the old task keeps running if the new one would not fit in its place', async (t) => {
  const { cluster, id, seen, update } = await start(t, reserving(0.6, 1));
  await update(reserving(1.5, 1));
  await cluster.run(3_000);
  t.is(seen.fewest, 1);
  t.regex(cluster.service(id).updateStatus?.message ?? '', /insufficient resources/);
});

test('overlapping updates never run a second task beside one with a writable mount', async (t) => {
  for (let seed = 1; seed <= 6; seed += 1) {
    const random = new SeededRandom(seed);
    const { cluster, id } = await start(t);
    cluster.behaviour = () => ({ stopMs: 400, readyMs: 200 });
    cluster.onStep = () => {
      const running = cluster.running(id);
      const writes = running.some(({ spec }) => spec?.container?.mounts.length);
      if (writes && running.length > 1) t.fail(`seed ${seed}: ${running.map(imageOf)}`);
    };
    for (let version = 2; version < 30; version += 1) {
      await cluster.update(id, () => specOf(`web:${version}`, random.next() < 0.4 ? WRITES : {}));
      await cluster.run(Math.floor(random.next() * 900));
    }
    await cluster.until(() => cluster.service(id).updateStatus?.state === 'completed');
    t.deepEqual(cluster.serving(id).map(imageOf), ['web:29']);
  }
});

/** Starts a routed service on three nodes, and updates it. `seen` has the extremes during the update. */
async function updateOnThreeNodes(
  t: ExecutionContext,
  replicas: number,
  fields: Fields = {},
  behaviour: Partial<Behaviour> = {},
) {
  const cluster = await SimulatedCluster.start({ nodes: 3 });
  t.teardown(() => cluster.stopLeading());
  const all: Fields = { mode: { $case: 'replicated', value: { replicas } }, ...fields };
  const id = await cluster.create(
    serviceFixture({ spec: specOf('web:1', all), automaticOrder: true }),
  );
  await cluster.until(() => cluster.serving(id).length === replicas);
  await cluster.run(100);
  const perNode = (tasks: readonly Task[]) =>
    [...Map.groupBy(tasks, ({ nodeId }) => nodeId).values()].map(({ length }) => length);
  const seen = { fewest: NEVER, most: 0, mostOnNode: 0 };
  cluster.onStep = () => {
    const running = cluster.running(id);
    seen.fewest = Math.min(seen.fewest, cluster.tasks(id).filter(servesRoutes).length);
    seen.most = Math.max(seen.most, running.length);
    seen.mostOnNode = Math.max(seen.mostOnNode, ...perNode(running));
  };
  cluster.behaviour = (task) => (imageOf(task) === 'web:2' ? behaviour : {});
  const startMs = cluster.nowMs;
  await cluster.update(id, () => specOf('web:2', all));
  await cluster.until(() => cluster.service(id).updateStatus?.state !== 'updating');
  const periods = Math.floor((cluster.nowMs - startMs) / 5_000);
  return { cluster, id, seen, periods, spread: perNode(cluster.serving(id)) };
}

for (const [name, replicas, fields, expected] of [
  ['two replicas', 2, {}, { most: 4, mostOnNode: 2, periods: 1, spread: [1, 1] }],
  ['nine replicas', 9, {}, { most: 18, mostOnNode: 6, periods: 1, spread: [3, 3, 3] }],
  [
    'an explicit parallelism',
    3,
    { update: { parallelism: 1 } },
    { most: 4, mostOnNode: 2, periods: 2, spread: [1, 1, 1] },
  ],
  [
    'a reservation',
    3,
    { task: { resources: { reservations: { memoryBytes: 1 << 24 } } } },
    { most: 6, mostOnNode: 2, periods: 1, spread: [1, 1, 1] },
  ],
] satisfies [string, number, Fields, object][]) {
  test(`an update with ${name} runs ${expected.most} tasks at once`, async (t) => {
    const { seen, periods, spread } = await updateOnThreeNodes(t, replicas, fields);
    t.deepEqual({ ...seen, periods, spread }, { ...expected, fewest: replicas });
  });
}

test('a version that crashes in its monitor period replaces no task', async (t) => {
  const end = { state: TaskState.FAILED, afterMs: 4_000 };
  const { cluster, id, seen } = await updateOnThreeNodes(t, 3, {}, { end });
  t.is(cluster.service(id).updateStatus?.state, 'paused');
  await cluster.run(20_000);
  t.deepEqual(cluster.serving(id).map(imageOf), ['web:1', 'web:1', 'web:1']);
  t.is(seen.fewest, 3);
});

for (const update of [
  { parallelism: 1 },
  { parallelism: 1, failureAction: 'rollback' },
  { parallelism: 0, failureAction: 'rollback', monitorNs: 60e9 },
]) {
  test(`a version that crashes takes no replica down with ${JSON.stringify(update)}`, async (t) => {
    const end = { state: TaskState.FAILED, afterMs: 4_000 };
    const { cluster, id, seen } = await updateOnThreeNodes(t, 1, { update }, { end });
    await cluster.run(70_000);
    t.deepEqual(cluster.serving(id).map(imageOf), ['web:1']);
    t.is(seen.fewest, 1);
  });
}

test('a long monitor period does not keep the old task for longer', async (t) => {
  const { cluster, id } = await start(t);
  await cluster.update(id, () => specOf('web:2', { update: { parallelism: 1, monitorNs: 60e9 } }));
  await cluster.run(10_000);
  t.deepEqual(cluster.serving(id).map(imageOf), ['web:2']);
});

test('a further update during the monitor period keeps the tasks of the first version', async (t) => {
  for (const count of [2, 3, 4, 5]) {
    const { cluster, id } = await start(t);
    for (let version = 2; version <= count + 1; version++) {
      await cluster.update(id, () => specOf(`web:${version}`));
      await cluster.run(2_000);
    }
    t.deepEqual(cluster.serving(id).map(imageOf).sort(), ['web:1', `web:${count + 1}`]);
  }
});

// Checks that updates and drains keep a responding task of a service without a health check, and that their waits end.

import test, { type ExecutionContext } from 'ava';
import { serviceRoutesOf } from '../../../../manager/model/routes/routes.ts';
import {
  NodeAvailability,
  ServiceSpec,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { LIFECYCLE_LABEL } from '../../../../shared/labels/names.ts';
import { type Behaviour, SimulatedCluster } from '../../../support/leader.ts';
import { serviceFixture } from '../../../support/objects.ts';

type Fields = NonNullable<Parameters<typeof ServiceSpec.fromPartial>[0]>;

const STACK = { [LIFECYCLE_LABEL]: 'compose' };
const ROUTED: Fields = { labels: { ...STACK, 'shoal.http.host': 'shop.test' } };
const SERVER = { ports: [8080] };
const SLOW = { ...SERVER, readyMs: 6_000 };
const DATA = { type: 'bind', source: '/data', target: '/data' };
const replicas = (count: number): Fields => ({
  mode: { $case: 'replicated', value: { replicas: count } },
});
const imageOf = (task: Task) => task.spec?.container?.image;

function specOf(image: string, { task, ...fields }: Fields): ServiceSpec {
  return ServiceSpec.fromPartial({
    name: 'api',
    labels: STACK,
    ...replicas(1),
    ...fields,
    task: { ...task, container: { ...task?.container, image } },
  });
}

/** `seen` has the extremes of the ready and the running tasks after the start. */
async function start(
  t: ExecutionContext,
  fields: Fields,
  { nodes = 2, first = SERVER }: { nodes?: number; first?: Partial<Behaviour> } = {},
) {
  const cluster = await SimulatedCluster.start({ nodes, behaviour: () => first });
  t.teardown(() => cluster.stopLeading());
  const spec = specOf('api:1', fields);
  const id = await cluster.create(serviceFixture({ spec, automaticOrder: true }));
  await cluster.run(500);
  const old = cluster.serving(id);
  const seen = { fewest: Number.POSITIVE_INFINITY, most: 0 };
  const ready = () => cluster.serving(id).filter(({ status }) => status?.healthy);
  cluster.onStep = () => {
    seen.fewest = Math.min(seen.fewest, ready().length);
    seen.most = Math.max(seen.most, cluster.running(id).length);
  };
  const isOld = (task: Task) => old.some((one) => one.id === task.id);
  const replaceWith = (behaviour: (task: Task) => Partial<Behaviour>) => {
    cluster.behaviour = (task) => (isOld(task) ? first : behaviour(task));
  };
  const update = (next = fields) => cluster.update(id, () => specOf('api:2', next));
  const state = () => cluster.service(id).updateStatus?.state;
  const drain = () =>
    cluster.changeNode(old[0]?.nodeId ?? '', (node) => ({
      ...node,
      spec: {
        name: '',
        labels: {},
        role: 0,
        availability: NodeAvailability.DRAIN,
        drainUntilMs: cluster.nowMs + 600_000,
      },
    }));
  return { cluster, id, seen, ready, isOld, replaceWith, update, state, drain };
}

const FIRST = { fewest: 1, most: 2 };
const LAST = { fewest: 0, most: 1 };
const RESERVED = { resources: { reservations: { memoryBytes: 6 * 1024 ** 3 } } };

for (const [title, fields, expected, options, next] of [
  ['no order', {}, FIRST],
  ['update settings without an order', { update: { parallelism: 1 } }, FIRST],
  ['start-first', { update: { order: 'start-first' } }, FIRST],
  ['stop-first', { update: { order: 'stop-first' } }, LAST],
  ['three replicas', replicas(3), { fewest: 3, most: 5 }],
  ['a parallelism', { ...replicas(3), update: { parallelism: 1 } }, { fewest: 3, most: 4 }],
  ['data', { task: { container: { mounts: [DATA] } } }, LAST],
  ['data in the new spec', {}, LAST, {}, { task: { container: { mounts: [DATA] } } }],
  ['the policy stop-after', { labels: { ...STACK, 'shoal.partition': 'stop-after 1m' } }, LAST],
  ['an availability group', { labels: { ...STACK, 'shoal.availability-group': 'a' } }, LAST],
  ['a limit per node', { task: { placement: { maxReplicasPerNode: 1 } } }, LAST],
  ['no capacity for a second task', { task: RESERVED }, LAST, { nodes: 1 }],
  ["Docker's client", { labels: {} }, LAST],
  ['a worker', {}, LAST, { first: { ports: [], silentMs: 0 } }],
  ['a task that has reported no listeners', {}, LAST, { first: {} }],
] as const satisfies [string, Fields, object, object?, Fields?][]) {
  test(`the update of a service without a route keeps ${expected.fewest} ready with ${title}`, async (t) => {
    const { cluster, seen, ready, replaceWith, update, state } = await start(t, fields, options);
    replaceWith(() => SLOW);
    await update(next);
    await cluster.until(() => state() === 'completed' && ready().length > 0);
    await cluster.run(200);
    t.deepEqual(seen, expected);
    t.true(ready().every((task) => imageOf(task) === 'api:2'));
  });
}

for (const [title, fields, fewest, options] of [
  ['no order', {}, 1],
  ["Docker's client", { labels: {} }, 1],
  ['stop-first', { update: { order: 'stop-first' } }, 0],
  ['a worker', {}, 0, { first: { ports: [], silentMs: 0 } }],
  ['no other node', {}, 0, { nodes: 1 }],
] as const satisfies [string, Fields, number, object?][]) {
  test(`a drain keeps ${fewest} of one replica ready with ${title}`, async (t) => {
    const { cluster, id, seen, isOld, replaceWith, drain } = await start(t, fields, options);
    replaceWith(() => SLOW);
    await drain();
    await cluster.until(() => !cluster.running(id).some(isOld), 7_000);
    t.is(seen.fewest, fewest);
  });
}

const STOP_FIRST: Fields = { ...replicas(3), update: { order: 'stop-first', parallelism: 1 } };

test('stop-first waits for each task that needs over 30 s, and completes after the last', async (t) => {
  const { cluster, seen, ready, replaceWith, update, state } = await start(t, STOP_FIRST);
  replaceWith(() => ({ ...SERVER, readyMs: 35_000 }));
  await update();
  await cluster.until(() => state() === 'completed', 110_000);
  t.deepEqual([seen.fewest, ready().length], [2, 3]);
});

const HUNG = { ports: [], readyMs: 1e9 };

for (const [title, fields, kept] of [
  ['one replica', {}, 1],
  ['three replicas that stop first', STOP_FIRST, 2],
] as const) {
  test(`a version that never listens does not replace ${title}, but its correction does`, async (t) => {
    const { cluster, id, seen, ready, replaceWith, update, state } = await start(t, fields);
    replaceWith((task) => (imageOf(task) === 'api:2' ? HUNG : { ports: [], silentMs: 0 }));
    await update();
    await cluster.run(110_000);
    t.deepEqual([seen.fewest, state()], [kept, 'updating']);
    await cluster.update(id, () => specOf('api:3', fields));
    await cluster.until(() => state() === 'completed');
    t.true(ready().every((task) => imageOf(task) === 'api:3'));
  });
}

test('a version that crashes and then hangs replaces no task while its update is paused', async (t) => {
  const { cluster, id, isOld, replaceWith, update, state } = await start(t, {});
  const crash = { end: { state: TaskState.FAILED, afterMs: 500 } };
  replaceWith(() => ({ ...HUNG, ...(state() !== 'paused' && crash) }));
  await update();
  await cluster.run(110_000);
  t.deepEqual([state(), cluster.running(id).map(isOld).sort()], ['paused', [false, true]]);
});

test('stop-first releases an old task for which the new one waits', async (t) => {
  const { cluster, id, isOld, replaceWith, update } = await start(t, {});
  replaceWith(() => HUNG);
  await update();
  await cluster.run(5_000);
  await update({ update: { order: 'stop-first' } });
  await cluster.until(() => !cluster.running(id).some(isOld), 1_000);
  t.is(cluster.running(id).length, 1);
});

test('a task need not respond if its order has left no task to keep', async (t) => {
  const { cluster, id, update } = await start(t, { update: { order: 'stop-first' } });
  await update();
  await cluster.run(1_000);
  t.like(cluster.running(id), [{ predecessor: { ports: [8080] }, mustRespond: undefined }]);
});

test('only the first task of a version that stops listening is expected to listen', async (t) => {
  const { cluster, ready, replaceWith, update, state } = await start(t, STOP_FIRST);
  replaceWith(({ predecessor }) => ({ ports: [], silentMs: predecessor ? 9_000 : 300 }));
  await update();
  await cluster.until(() => state() === 'completed');
  t.deepEqual(
    ready().map(({ predecessor }) => predecessor?.ports),
    [[8080], undefined, undefined],
  );
});

test('an added replica and a restarted one are expected to listen like the others', async (t) => {
  const { cluster, id } = await start(t, {});
  await cluster.update(id, () => specOf('api:1', replicas(2)));
  await cluster.run(500);
  cluster.behaviour = ({ sequence }) =>
    sequence === 1 ? { ...SERVER, end: { state: TaskState.FAILED, afterMs: 1 } } : SERVER;
  await cluster.run(1_000);
  t.deepEqual(
    cluster.tasks(id).map(({ predecessor }) => predecessor?.ports),
    [undefined, [8080], [8080], [8080]],
  );
});

test('a task that exits before it responds fails the update, even after the monitor period', async (t) => {
  const { cluster, seen, replaceWith, update, state } = await start(t, {});
  replaceWith(() => ({
    ...SERVER,
    readyMs: 9_000,
    end: { state: TaskState.FAILED, afterMs: 7_000 },
  }));
  await update();
  await cluster.until(() => state() === 'paused');
  t.is(seen.fewest, 1);
});

test('a routed task whose wait has timed out replaces no task that responds', async (t) => {
  const { cluster, id, isOld, replaceWith, update, state } = await start(t, ROUTED);
  const skipped = () =>
    serviceRoutesOf(cluster.fixture.store, cluster.service(id))?.notListening?.taskIds;
  replaceWith(() => ({ ...SERVER, readyMs: 1_000, respondsMs: 10_000 }));
  await update();
  await cluster.run(9_000);
  const added = cluster.serving(id).filter((task) => !isOld(task));
  t.deepEqual([cluster.serving(id).length, skipped()], [2, added.map((task) => task.id)]);
  await cluster.until(() => state() === 'completed');
  t.deepEqual([cluster.serving(id).some(isOld), skipped()], [false, undefined]);
});

const command = (...args: string[]): Fields => ({ task: { container: { args } } });

for (const [title, before, after, expected] of [
  ['the same command', command('work'), command('work'), true],
  ['another command', command('work'), command('serve'), undefined],
  ["the image's command", {}, {}, undefined],
] as const)
  test(`the successor of a silent task with ${title} ignores exposed ports: ${expected}`, async (t) => {
    const first = { ports: [], silentMs: 0 };
    const { cluster, id, update, state } = await start(t, before, { first });
    await update(after);
    await cluster.until(() => state() === 'completed');
    t.like(cluster.running(id), [{ ignoresExposed: expected }]);
  });

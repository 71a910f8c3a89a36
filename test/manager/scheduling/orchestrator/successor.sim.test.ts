// Checks that a task of a Compose service stops only after its successor is prepared, and that an update waits for one
// monitor period.

import test, { type ExecutionContext } from 'ava';
import { redactTask } from '../../../../manager/api/control/reads/redact.ts';
import { createAction, updateAction } from '../../../../manager/store/tables.ts';
import {
  NodeAvailability,
  NodeDescription,
  type Service,
  ServiceSpec,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { LIFECYCLE_LABEL } from '../../../../shared/labels/names.ts';
import { type Behaviour, SimulatedCluster } from '../../../support/leader.ts';
import {
  networkFixture,
  nodeFixture,
  serviceFixture,
  taskFixture,
} from '../../../support/objects.ts';

type Fields = NonNullable<Parameters<typeof ServiceSpec.fromPartial>[0]>;

const STACK = { [LIFECYCLE_LABEL]: 'compose' };
const ROUTED: Fields = { labels: { ...STACK, 'shoal.http.host': 'shop.test' } };
const DATABASE: Fields = {
  task: { container: { mounts: [{ type: 'bind', source: '/data', target: '/data' }] } },
};
const STOP_FIRST: Fields = { update: { parallelism: 1, order: 'stop-first' } };
const HOST_PORT: Fields = {
  endpoint: { ports: [{ targetPort: 80, publishedPort: 80, publishMode: 'host' }] },
};
const PUBLISHED: Fields = { endpoint: { ports: [{ targetPort: 8080, publishedPort: 8080 }] } };
const LAN = networkFixture({
  spec: { name: 'lan', driver: 'macvlan', ipam: [{ subnet: '10.8.0.0/24', range: '10.8.0.5/32' }] },
});
const ON_LAN: Fields = { task: { networks: [{ target: LAN.id }] } };
const SERVER = { ports: [8080], readyMs: 200 };
const WORKER = { ports: [], silentMs: 3_000 };
const MONITOR_MS = 5_000;
const WORKED = { sinceMs: 0, failedSpecVersion: 0, obstacle: '' };
const NO_BLOB = 'the registry has no such layer';

const imageOf = (task: Task) => task.spec?.container?.image;
const replicas = (count: number): Fields => ({
  mode: { $case: 'replicated', value: { replicas: count } },
});

const running = (...args: string[]): Fields => ({ task: { container: { args } } });

function reserving(share: number): Fields {
  const memoryBytes = Math.floor(share * (nodeFixture().description?.resources?.memoryBytes ?? 0));
  return { task: { resources: { reservations: { memoryBytes } } } };
}

function specOf(image: string, { task, ...fields }: Fields): ServiceSpec {
  return ServiceSpec.fromPartial({
    name: 'app',
    labels: STACK,
    ...replicas(1),
    ...fields,
    task: { ...task, container: { ...task?.container, image } },
  });
}

/** `seen` has the extremes of the tasks that are meant to run and that have a process, after the start. */
async function start(
  t: ExecutionContext,
  fields: Fields,
  { nodes = 1, usual = SERVER }: { nodes?: number; usual?: Partial<Behaviour> } = {},
) {
  const cluster = await SimulatedCluster.start({ nodes, behaviour: () => usual });
  t.teardown(() => cluster.stopLeading());
  if (fields.task?.networks) {
    await cluster.fixture.writer.write([createAction('network', LAN)]);
    await cluster.changeNode(cluster.nodes[0]?.id ?? '', (node) => ({
      ...node,
      description: NodeDescription.fromPartial({
        ...node.description,
        plugins: ['Network/macvlan'],
      }),
    }));
  }
  const id = await cluster.create(
    serviceFixture({ spec: specOf('app:1', fields), automaticOrder: true }),
  );
  await cluster.run(400 + (usual.silentMs ?? 0));
  const seen = { fewest: Number.POSITIVE_INFINITY, most: 0 };
  cluster.onStep = () => {
    seen.fewest = Math.min(seen.fewest, cluster.serving(id).length);
    seen.most = Math.max(seen.most, cluster.running(id).length);
  };
  const status = () => cluster.service(id).updateStatus;
  /** `download` applies to the request to the old task's node, and `next` to the new tasks. */
  const update = (next: Partial<Behaviour> = {}, download = { afterMs: 0, err: '' }) => {
    cluster.behaviour = (task) =>
      imageOf(task) === 'app:2' ? { ...usual, ...next } : { ...usual, nextImage: download };
    return cluster.update(id, () => specOf('app:2', fields));
  };
  const change = (fields: Partial<Service>) =>
    cluster.fixture.writer.write([updateAction('service', { ...cluster.service(id), ...fields })]);
  /** Waits for the end of an update, and returns the number of monitor periods that it took. */
  const periods = async () => {
    const startMs = cluster.nowMs;
    await cluster.until(() => /completed|paused/.test(status()?.state ?? ''));
    return Math.floor((cluster.nowMs - startMs) / MONITOR_MS);
  };
  const images = () => cluster.serving(id).map(imageOf);
  return { cluster, id, seen, status, update, change, periods, images };
}

const STOPS_FIRST = [
  ['a database', DATABASE, SERVER],
  ['a host port', HOST_PORT, SERVER],
  ['the order stop-first', STOP_FIRST, SERVER],
  ['a single worker', {}, WORKER],
  ['a global worker', { mode: { $case: 'global', value: {} } }, WORKER],
  ['no capacity for a second task', reserving(0.6), SERVER],
  ['a route and no capacity for a second task', { ...ROUTED, ...reserving(0.6) }, SERVER],
] satisfies [string, Fields, Partial<Behaviour>][];

for (const [name, fields] of [
  ['the default order', ON_LAN],
  ['stop-first', { ...ON_LAN, ...STOP_FIRST }],
] as const) {
  test(`with ${name}, the successor of a task with the only address is created after the task's stop`, async (t) => {
    const { cluster, id, status, update, periods, images } = await start(t, fields);
    let most = 0;
    cluster.onStep = () => {
      const wanted = cluster.tasks(id).filter((task) => task.desiredState <= TaskState.RUNNING);
      most = Math.max(most, wanted.length);
    };
    await update();
    await periods();
    t.deepEqual([status()?.state, images(), most], ['completed', ['app:2'], 1]);
  });
}

for (const [name, fields, usual] of STOPS_FIRST) {
  test(`an update with ${name} keeps the old task during the download`, async (t) => {
    const { cluster, seen, status, update, periods, images } = await start(t, fields, { usual });
    await update({ startMs: 3_000 }, { afterMs: 3_000, err: '' });
    await cluster.run(2_900);
    t.deepEqual([images(), seen.fewest], [['app:1'], 1]);
    await periods();
    t.deepEqual([status()?.state, images(), seen.most], ['completed', ['app:2'], 1]);
  });

  test(`an update with ${name} pauses after a failed download, and keeps the old task`, async (t) => {
    const { cluster, id, seen, status, update, periods } = await start(t, fields, { usual });
    await update({ end: { state: TaskState.REJECTED, afterMs: 0 } }, { afterMs: 0, err: NO_BLOB });
    await periods();
    await cluster.run(1_000);
    t.deepEqual([status()?.state, seen], ['paused', { fewest: 1, most: 1 }]);
    const failed = cluster.tasks(id).filter(({ status }) => status?.state === TaskState.REJECTED);
    t.deepEqual([...new Set(failed.map(imageOf))], ['app:2']);
  });
}

for (const [failureAction, state] of [
  ['continue', 'paused'],
  ['rollback', 'rollback_completed'],
] as const) {
  test(`a failed download with the failure action ${failureAction} ends as ${state}`, async (t) => {
    const fields = { ...DATABASE, update: { parallelism: 1, failureAction } };
    const { cluster, id, seen, status, update, periods } = await start(t, fields);
    await update({}, { afterMs: 100, err: NO_BLOB });
    await periods();
    t.deepEqual([status()?.state, seen.fewest], [state, 1]);
    t.deepEqual(
      cluster.tasks(id).flatMap(({ status, nextImage }) => status?.err || nextImage || []),
      [NO_BLOB],
    );
  });
}

test('an update whose image is only on a lost node returns to the working version', async (t) => {
  const fields = { labels: {}, update: { parallelism: 1, failureAction: 'continue' } };
  const { cluster, id, status, change, periods, images } = await start(t, fields, { nodes: 2 });
  const digest = `sha256:${'ab'.repeat(32)}`;
  const builder =
    cluster.nodes.find((node) => node.id !== cluster.serving(id)[0]?.nodeId)?.id ?? '';
  await cluster.changeNode(builder, (node) => ({
    ...node,
    description: NodeDescription.fromPartial({
      ...node.description,
      images: { unpublished: [digest] },
    }),
  }));
  await cluster.down(builder);
  const end = { state: TaskState.REJECTED, afterMs: 0 };
  cluster.behaviour = (task) => (imageOf(task) === 'app:1' ? SERVER : { end });
  await cluster.update(id, () => specOf(`app@${digest}`, fields));
  await cluster.run(10);
  await change({ workingVersion: { ...WORKED, spec: specOf('app:1', fields), specVersion: 1 } });
  await periods();
  await cluster.run(1_000);
  t.deepEqual([status()?.state, images()], ['paused', ['app:1']]);
});

test('the API shows no registry login of a download', (t) => {
  const nextImage = { image: 'app:2', registryAuth: 'login', requestedAtMs: 1 };
  t.is(redactTask(taskFixture({ nextImage })).nextImage?.registryAuth, '');
});

test('a resumed update repeats the download', async (t) => {
  const { cluster, status, update, change, periods, images } = await start(t, DATABASE);
  await update({}, { afterMs: 0, err: NO_BLOB });
  await periods();
  await cluster.run(100);
  cluster.behaviour = () => SERVER;
  const updateStatus = { state: 'updating', startedAtMs: cluster.nowMs, completedAtMs: 0 };
  await change({ updateStatus: { ...updateStatus, message: '' } });
  await periods();
  t.deepEqual([status()?.state, images()], ['completed', ['app:2']]);
});

test('a download that hangs is reported, and fails at the deadline under a new leader', async (t) => {
  const fields = { ...DATABASE, labels: { ...STACK, 'shoal.update-deadline': '8s' } };
  const { cluster, seen, status, update, periods } = await start(t, fields);
  await update({}, { afterMs: Number.POSITIVE_INFINITY, err: '' });
  await cluster.run(6_000);
  t.regex(status()?.message ?? '', /waiting for the image app:2, while task app\.1 keeps/);
  await cluster.stopLeading();
  cluster.lead();
  await periods();
  t.deepEqual([status()?.state, seen.fewest], ['paused', 1]);
});

test('an update does not wait for a download while a node has an earlier version', async (t) => {
  const { cluster, update, periods, images } = await start(t, DATABASE);
  await cluster.changeNode(cluster.nodes[0]?.id ?? '', (node) => ({
    ...node,
    description: node.description && { ...node.description, features: [] },
  }));
  await update({}, { afterMs: Number.POSITIVE_INFINITY, err: '' });
  await periods();
  t.deepEqual(images(), ['app:2']);
});

test("a service of Docker's client stops first, as in Swarm", async (t) => {
  const { update, periods, images } = await start(t, { labels: {} });
  await update({ end: { state: TaskState.REJECTED, afterMs: 0 } }, { afterMs: 0, err: NO_BLOB });
  await periods();
  t.deepEqual(images(), []);
});

const STARTS_FIRST = [
  ['a route', { ...ROUTED, ...replicas(4) }, SERVER],
  ['no route', replicas(4), SERVER],
  ['a reservation', { ...ROUTED, ...replicas(4), ...reserving(0.1) }, SERVER],
  ['little capacity', { ...ROUTED, ...replicas(4), ...reserving(0.4) }, SERVER],
  ['start-first', { ...replicas(4), update: { parallelism: 1, order: 'start-first' } }, SERVER],
  ['workers', replicas(4), WORKER],
] satisfies [string, Fields, Partial<Behaviour>][];

for (const [name, fields, usual] of STARTS_FIRST) {
  test(`an update of four replicas with ${name} takes one monitor period`, async (t) => {
    const { seen, status, update, periods } = await start(t, fields, { nodes: 3, usual });
    await update();
    t.deepEqual([await periods(), status()?.state, seen.fewest], [1, 'completed', 4]);
  });

  test(`a version that crashes replaces none of four replicas with ${name}`, async (t) => {
    const { cluster, status, update, images } = await start(t, fields, { nodes: 3, usual });
    await update({ end: { state: TaskState.FAILED, afterMs: 4_000 } });
    await cluster.run(12_000);
    t.deepEqual([status()?.state, images()], ['paused', Array(4).fill('app:1')]);
  });
}

test('all new tasks are ready before the monitor period ends', async (t) => {
  const { cluster, update, images } = await start(t, replicas(7), { nodes: 3 });
  await update();
  await cluster.run(2_000);
  t.deepEqual(images().sort(), [...Array(7).fill('app:1'), ...Array(7).fill('app:2')]);
});

test('a node that is low on memory gets one additional task at a time', async (t) => {
  const { cluster, seen, update, periods } = await start(t, replicas(3));
  await cluster.changeNode(cluster.nodes[0]?.id ?? '', (node) => ({
    ...node,
    description: NodeDescription.fromPartial({ ...node.description, memory: { isLow: true } }),
  }));
  await update();
  await cluster.run(4_000);
  t.deepEqual(seen, { fewest: 3, most: 4 });
  t.is(await periods(), 0);
});

for (const [name, fields, expected] of [
  ['by default', STOP_FIRST, 1],
  ['with its own period', { update: { ...STOP_FIRST.update, monitorNs: 5e9 } }, 2],
  ["from Docker's client", { ...STOP_FIRST, labels: {} }, 2],
] satisfies [string, Fields, number][]) {
  test(`a stop-first update takes ${expected} monitor periods ${name}`, async (t) => {
    const { update, periods } = await start(t, { ...fields, ...replicas(3) });
    await update();
    t.is(await periods(), expected);
  });
}

for (const [name, fields, known, expected] of [
  ['to the previous version', {}, { spec: specOf('app:1', {}), specVersion: 1 }, 0],
  ['with data', DATABASE, undefined, 0],
  ['with its own period', { rollback: { parallelism: 1, monitorNs: 5e9 } }, undefined, 2],
  ['to a version that has never worked', {}, { spec: specOf('app:old', {}), specVersion: 0 }, 1],
] satisfies [string, Fields, object | undefined, number][]) {
  test(`a rollback ${name} takes ${expected} monitor periods`, async (t) => {
    const all = { ...fields, ...replicas(3) };
    const { cluster, id, change, periods } = await start(t, all);
    const started = { startedAtMs: cluster.nowMs, completedAtMs: 0, message: '' };
    await change({
      spec: specOf('app:0', all),
      specVersion: 2,
      updateStatus: { state: 'rollback_started', ...started },
      workingVersion: known && { ...WORKED, ...known },
    });
    t.is(await periods(), expected);
    const ready = cluster.serving(id).filter(({ status }) => status?.healthy);
    t.deepEqual(ready.map(imageOf), Array(3).fill('app:0'));
  });
}

for (const [name, fields, usual, expected] of [
  ['a server with a route', ROUTED, SERVER, { fewest: 1, after: 1 }],
  ['a server with a published port', PUBLISHED, SERVER, { fewest: 1, after: 1 }],
  ['a stop-first server', { ...ROUTED, ...STOP_FIRST }, SERVER, { fewest: 0, after: 1 }],
  ['a database server', running('redis-server'), SERVER, { fewest: 1, after: 1 }],
  ['a script', {}, WORKER, { fewest: 0, after: 0 }],
  ['a script that listens', running('import'), SERVER, { fewest: 0, after: 0 }],
  ["a server of Docker's client", { ...PUBLISHED, labels: {} }, SERVER, { fewest: 0, after: 0 }],
] as [string, Fields, Partial<Behaviour>, { fewest: number; after: number }][]) {
  test(`a drain leaves ${expected.after} tasks of ${name} that is never restarted`, async (t) => {
    const never = { ...fields, task: { ...fields.task, restart: { condition: 'none' } } };
    const { cluster, id, seen } = await start(t, never, { nodes: 2, usual });
    const drained = cluster.serving(id)[0]?.nodeId ?? '';
    const drain = { availability: NodeAvailability.DRAIN, drainUntilMs: cluster.nowMs + 60_000 };
    await cluster.changeNode(drained, (node) => ({
      ...node,
      spec: { name: '', labels: {}, role: 0, ...drain },
    }));
    await cluster.run(2_000);
    t.deepEqual({ fewest: seen.fewest, after: cluster.serving(id).length }, expected);
    t.false(cluster.running(id).some(({ nodeId }) => nodeId === drained));
  });
}

test('a server that is never restarted is not replaced when its node fails', async (t) => {
  const never = { ...ROUTED, task: { restart: { condition: 'none' } } };
  const { cluster, id } = await start(t, never, { nodes: 2 });
  await cluster.down(cluster.serving(id)[0]?.nodeId ?? '');
  await cluster.run(2_000);
  t.is(cluster.tasks(id).length, 1);
});

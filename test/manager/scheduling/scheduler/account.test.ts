import test, { type ExecutionContext } from 'ava';
import { LearnedSizes } from '../../../../manager/scheduling/scheduler/sizes.ts';
import { taskDesiredStateAction } from '../../../../manager/store/desired-state.ts';
import { createAction, taskStatusAction } from '../../../../manager/store/tables.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import { TaskSize } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import {
  type Node,
  Release,
  ReleaseSpec,
  type Service,
  type Task,
  TaskState,
  TaskStatus,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { serviceFixture, taskOf, taskSpecFixture } from '../../../support/objects.ts';
import { sizeAction, sizedNode, startScheduler } from '../../../support/sizes.ts';
import { storeFixture } from '../../../support/store.ts';

type TaskFields = Parameters<typeof taskSpecFixture>[0];
const service = (id: string, task: TaskFields = {}, spec: object = {}) =>
  serviceFixture({ id, spec: { name: id, task: taskSpecFixture(task), ...spec } });
const reserving = (mebibytes: number) => ({
  resources: { reservations: { memoryBytes: mebibytes * MIB } },
});
const pending = (of: Service, slot = 1, fields: object = {}) =>
  taskOf(of, { slot, status: { state: TaskState.PENDING }, ...fields });
const running = (of: Service, nodeId: string, slot = 1, fields: object = {}) =>
  taskOf(of, { slot, nodeId, status: { state: TaskState.RUNNING, healthy: true }, ...fields });
const ended = ({ id }: Task, state: TaskState) =>
  taskStatusAction(id, TaskStatus.fromPartial({ state }));
const HOST_PORT = { ports: [{ protocol: 'tcp', publishMode: 'host', publishedPort: 80 }] };

/** `sizes` has the learned size of services in MiB. */
async function cluster(
  t: ExecutionContext,
  node: Node[],
  services: Service[],
  task: Task[],
  sizes: Record<string, number> = {},
) {
  const fixture = await storeFixture({ node, service: services, task });
  const { store, writer, clock } = fixture;
  for (const [id, mebibytes] of Object.entries(sizes))
    await writer.write([sizeAction(id, mebibytes * MIB)]);
  const account = startScheduler(t, fixture);
  await clock.advance(100);
  const write = async (...actions: Parameters<typeof writer.write>[0]) => {
    await writer.write(actions);
    await clock.advance(100);
  };
  const nodeOf = ({ id }: Task) => store.get('task', id)?.nodeId;
  return {
    clock,
    write,
    nodeOf,
    expectedOn: (id: string) => (account.mirror?.usage(id).expectedMemoryBytes ?? 0) / MIB,
    room: (of: Service, replicas: number) =>
      account.withRoomCheck(store, (check) => check(of, replicas)),
    async place(...tasks: Task[]) {
      await write(...tasks.map((one) => createAction('task', one)));
      return tasks.map(nodeOf);
    },
  };
}

test('a service without a measurement gets about the median of the others', (t) => {
  const sizes = new LearnedSizes();
  const learn = (id: string, mebibytes: number) =>
    sizes.learn(id, TaskSize.fromPartial({ peakBytes: mebibytes * MIB }));
  t.is(sizes.learnedOf('new'), 0);
  for (const mebibytes of [10, 60, 4000]) learn(`s${mebibytes}`, mebibytes);
  t.deepEqual([sizes.learnedOf('new') / MIB, sizes.learnedOf('s60') / MIB], [64, 60]);
  for (const id of ['s10', 's60']) sizes.learn(id, undefined);
  t.is(sizes.learnedOf('new') / MIB, 4096);
});

test('a new peak during the start is learned although the settled size is the same', (t) => {
  const sizes = new LearnedSizes();
  for (const peak of [300, 500]) {
    sizes.learn('web', TaskSize.fromPartial({ peakBytes: peak * MIB, settledBytes: 100 * MIB }));
    t.is(sizes.startupOf('web') / MIB, peak - 100);
  }
});

test("a task counts with its own reservation and limit, whatever the service's current spec says", async (t) => {
  const current = service('web', { resources: { limits: { memoryBytes: 16 * MIB } } });
  const tasks = [
    running(current, 'a'),
    running(service('web'), 'b', 2),
    running(service('web', reserving(500)), 'c', 3),
  ];
  const nodes = [...'abc'].map((id) => sizedNode(id, 1000));
  const it = await cluster(t, nodes, [current], tasks, { web: 300 });
  t.deepEqual([...'abc'].map(it.expectedOn), [16, 300, 500]);
  await it.write(sizeAction('web', 600 * MIB));
  t.deepEqual([...'abc'].map(it.expectedOn), [16, 600, 600]);
});

test('the least full node wins after the spread of the service, and before the number of tasks', async (t) => {
  const [db, tiny, web] = [service('db'), service('tiny'), service('web')];
  const tasks = [running(db, 'a'), ...[1, 2, 3].map((slot) => running(tiny, 'b', slot))];
  const it = await cluster(
    t,
    [sizedNode('a', 1000), sizedNode('b', 1000)],
    [db, tiny, web],
    tasks,
    { db: 600, tiny: 10, web: 50 },
  );
  t.deepEqual(await it.place(pending(web, 1), pending(web, 2)), ['b', 'a']);
});

test('fullness is relative to the memory that a node has for tasks, and a node that is low on memory comes last', async (t) => {
  const [db, web] = [service('db'), service('web')];
  const nodes = [
    sizedNode('a', 4000, { isLow: true }),
    sizedNode('b', 2000, { setAsideBytes: 1500 * MIB }),
    sizedNode('c', 1000),
  ];
  const it = await cluster(t, nodes, [db, web], [running(db, 'b'), running(db, 'c', 2)], {
    db: 300,
    web: 50,
  });
  t.deepEqual(await it.place(pending(web, 1), pending(web, 2), pending(web, 3)), ['c', 'b', 'a']);
});

test('an estimate keeps no declared replica pending', async (t) => {
  const web = service('web');
  const it = await cluster(t, [sizedNode('a', 100, { isLow: true })], [web], [], { web: 900 });
  t.deepEqual(await it.place(pending(web, 1), pending(web, 2)), ['a', 'a']);
});

for (const [mode, nodeId] of [
  ['active', 'b'],
  ['recommend', 'a'],
]) {
  test(`in the mode ${mode}, an added task goes to node ${nodeId}, if only the other zone has room`, async (t) => {
    const web = service(
      'web',
      { placement: { spreadOver: ['node.labels.zone'] } },
      {
        mode: { $case: 'replicated', value: { replicas: 2 } },
        autoscale: { min: 1, max: 9, mode },
      },
    );
    const nodes = [
      sizedNode('a', 50, { labels: { zone: 'a' } }),
      sizedNode('b', 1000, { labels: { zone: 'b' } }),
    ];
    const it = await cluster(t, nodes, [web], [running(web, 'b')], { web: 100 });
    t.deepEqual(await it.place(pending(web, 2)), [nodeId]);
  });
}

for (const [mode, nodeId] of [
  ['active', 'b'],
  ['recommend', 'a'],
]) {
  test(`in the mode ${mode}, an added task goes to node ${nodeId}, if only node b has idle CPU`, async (t) => {
    const web = service(
      'web',
      {},
      {
        mode: { $case: 'replicated', value: { replicas: 2 } },
        autoscale: { min: 1, max: 9, mode },
      },
    );
    const busy = sizedNode('a', 1000);
    const description = busy.description && { ...busy.description, isCpuSaturated: true };
    const it = await cluster(
      t,
      [{ ...busy, description }, sizedNode('b', 1000)],
      [web],
      [running(web, 'b')],
    );
    t.deepEqual(await it.place(pending(web, 2)), [nodeId]);
  });
}

test('a constrained task is placed before one that fits anywhere', async (t) => {
  const any = service('any', reserving(800));
  const ssd = service('ssd', {
    ...reserving(700),
    placement: { constraints: ['node.labels.disk==ssd'] },
  });
  const nodes = [sizedNode('a', 1000, { labels: { disk: 'ssd' } }), sizedNode('b', 1000)];
  const it = await cluster(t, nodes, [any, ssd], []);
  t.deepEqual(await it.place(pending(any), pending(ssd)), ['b', 'a']);
});

/** Starts a release of the stack `app` that has yet to create `db`, and returns the node of a task of `api`. */
async function nodeBeside(t: ExecutionContext, nodeIds: string, db: Service, fields: object = {}) {
  const labels = { 'com.docker.stack.namespace': 'app' };
  const api = service('api', reserving(600), { labels });
  const it = await cluster(
    t,
    [...nodeIds].map((id) => sizedNode(id, 1000, { labels: { disk: id } })),
    [api],
    [],
  );
  const services = [{ name: 'db', action: 'create', specId: 'spec' }];
  await it.write(
    createAction('releaseSpec', {
      ...ReleaseSpec.fromPartial({ id: 'spec', stack: 'app' }),
      service: db.spec,
    }),
    createAction(
      'release',
      Release.fromPartial({ id: 'app/1', stack: 'app', state: 'deploying', services }),
    ),
  );
  const [nodeId] = await it.place(pending(api, 1, { serviceLabels: labels, ...fields }));
  t.is(it.expectedOn(nodeId ?? ''), 600);
  return nodeId;
}
const constrained = (constraint: string, spec: object = {}) =>
  service('db', { ...reserving(600), placement: { constraints: [constraint] } }, spec);

test('a task leaves the only node of a service that its release has yet to create', async (t) => {
  t.is(await nodeBeside(t, 'ab', constrained('node.hostname==a')), 'b');
  t.is(await nodeBeside(t, 'ab', constrained('node.hostname==b')), 'a');
  const two = { mode: { $case: 'replicated', value: { replicas: 2 } } };
  t.is(await nodeBeside(t, 'abc', constrained('node.labels.disk!=c', two)), 'c');
  const global = { mode: { $case: 'global', value: {} } };
  t.is(await nodeBeside(t, 'abc', constrained('node.labels.disk!=c', global)), 'c');
});

test('an upcoming task keeps no task pending, and separates none from its data', async (t) => {
  t.is(await nodeBeside(t, 'a', constrained('node.hostname==a')), 'a');
  const large = service('db', { ...reserving(700), placement: { constraints: ['node.id==a'] } });
  t.is(await nodeBeside(t, 'ab', large, { volumeNodeId: 'a' }), 'a');
});

test('a large task is placed before a small one', async (t) => {
  const [small, large] = [service('small'), service('large')];
  const it = await cluster(t, [sizedNode('a', 1000), sizedNode('b', 500)], [small, large], [], {
    small: 300,
    large: 900,
  });
  t.deepEqual(await it.place(pending(small), pending(large)), ['b', 'a']);
});

/** Returns a full node on which a task of `web` waits for the room that `db` has. */
async function contended(t: ExecutionContext, webLabels = {}) {
  const [db, web] = [
    service('db', reserving(400)),
    service('web', reserving(500), { labels: webLabels }),
  ];
  const tasks = { db: running(db, 'a'), web: running(web, 'a'), waiting: pending(web, 2) };
  const it = await cluster(t, [sizedNode('a', 1000)], [db, web], Object.values(tasks));
  return { ...it, db, web, tasks };
}

test('a slot keeps its room after a crash', async (t) => {
  const it = await contended(t);
  await it.write(ended(it.tasks.db, TaskState.FAILED));
  t.deepEqual(await it.place(pending(it.db)), ['a']);
  t.is(it.nodeOf(it.tasks.waiting), '');
});

test('a slot keeps its room from a service that replaces a task at the same time', async (t) => {
  const it = await contended(t);
  await it.write(ended(it.tasks.db, TaskState.FAILED), ended(it.tasks.web, TaskState.FAILED));
  t.is(it.nodeOf(it.tasks.waiting), '');
  t.deepEqual(await it.place(pending(it.web)), ['a']);
  t.deepEqual(await it.place(pending(it.db)), ['a']);
  t.is(it.nodeOf(it.tasks.waiting), '');
});

test('a slot keeps its room during a stop-first update, also for a larger reservation', async (t) => {
  const it = await contended(t);
  const next = pending({ ...service('db', reserving(450)), specVersion: 2 }, 1, {
    desiredState: TaskState.READY,
  });
  await it.write(
    taskDesiredStateAction(it.tasks.db.id, TaskState.SHUTDOWN),
    createAction('task', next),
  );
  t.is(it.nodeOf(next), '');
  await it.write(ended(it.tasks.db, TaskState.SHUTDOWN));
  t.deepEqual([next, it.tasks.waiting].map(it.nodeOf), ['a', '']);
});

test('a slot keeps its host port during a stop-first update', async (t) => {
  const [owner, rival] = [service('owner'), service('rival')];
  const [old, waiting, next] = [
    running(owner, 'a', 1, HOST_PORT),
    pending(rival, 1, HOST_PORT),
    pending(owner, 1, HOST_PORT),
  ];
  const it = await cluster(t, [sizedNode('a', 1000)], [owner, rival], [old, waiting]);
  await it.write(taskDesiredStateAction(old.id, TaskState.SHUTDOWN), createAction('task', next));
  await it.write(ended(old, TaskState.SHUTDOWN));
  t.deepEqual([next, waiting].map(it.nodeOf), ['a', '']);
});

test('a slot that leaves its node, as in a drain, frees its room at once', async (t) => {
  const it = await contended(t);
  await it.write(
    taskDesiredStateAction(it.tasks.db.id, TaskState.SHUTDOWN),
    createAction('task', running(it.db, 'elsewhere')),
  );
  await it.write(ended(it.tasks.db, TaskState.SHUTDOWN));
  t.is(it.nodeOf(it.tasks.waiting), 'a');
});

test('a waiting task gets the room of a slot whose replacement does not come', async (t) => {
  const it = await contended(t);
  await it.write(ended(it.tasks.db, TaskState.FAILED));
  t.is(it.nodeOf(it.tasks.waiting), '');
  await it.clock.advance(6_000);
  t.is(it.nodeOf(it.tasks.waiting), 'a');
});

test('a task of higher priority can take the room of a vacant slot', async (t) => {
  const it = await contended(t, { 'shoal.place-priority': '1', 'shoal.place-displaces': '0' });
  await it.write(ended(it.tasks.db, TaskState.FAILED));
  t.is(it.nodeOf(it.tasks.waiting), 'a');
});

test('the room check counts learned sizes, reservations and host ports, and leaves no trace', async (t) => {
  const [db, web, big] = [service('db'), service('web'), service('big', reserving(300))];
  const edge = service('edge', {}, { endpoint: HOST_PORT });
  const it = await cluster(
    t,
    [sizedNode('a', 700)],
    [db, web, big, edge],
    [running(db, 'a'), running(web, 'a', 7)],
    { db: 250, web: 100, big: 10, edge: 10 },
  );
  t.is(it.room(web, 4), undefined);
  t.deepEqual(it.room(web, 9), {
    replicas: 4,
    obstacle: '1 node: insufficient memory (needs 100 MiB)',
  });
  t.is(it.room(big, 3)?.replicas, 1);
  t.like(it.room(edge, 3), { replicas: 1 });
  t.is(it.expectedOn('a'), 350);
});

test('reservations can fill the memory that is set aside, but the learned use cannot', async (t) => {
  const [db, web, plain] = [
    service('db', reserving(400)),
    service('web', reserving(250)),
    service('plain'),
  ];
  const node = sizedNode('a', 1000, { setAsideBytes: 300 * MIB });
  const it = await cluster(t, [node], [db, web, plain], [running(db, 'a')], {
    db: 300,
    web: 100,
    plain: 100,
  });
  t.deepEqual([it.room(web, 9)?.replicas, it.room(plain, 9)?.replicas], [2, 3]);
  await it.write(sizeAction('web', 240 * MIB));
  t.is(it.room(web, 9)?.replicas, 1);
});

test('the learned use of a service counts once for each of its tasks on the node', async (t) => {
  const [db, web] = [service('db', reserving(250)), service('web', reserving(200))];
  const node = sizedNode('a', 1000, { setAsideBytes: 300 * MIB });
  const tasks = [1, 2, 3].map((slot) => running(db, 'a', slot));
  const it = await cluster(t, [node], [db, web], tasks, { db: 200, web: 100 });
  t.is(it.room(web, 9)?.replicas, 1, 'the use is exactly the 700 MiB for tasks');
  await it.write(sizeAction('db', 201 * MIB));
  t.is(it.room(web, 9)?.replicas, 0);
});

test('a peak during the start limits only how many tasks start at once', async (t) => {
  const web = service('web');
  const it = await cluster(t, [sizedNode('big', 1000), sizedNode('small', 300)], [web], []);
  await it.write(sizeAction('web', 400 * MIB, 50 * MIB));
  const counts: (number | undefined)[] = [];
  for (let slots = 0; slots < 8; ) {
    const replicas = it.room(web, 20)?.replicas ?? 0;
    const added = Array.from({ length: replicas - slots }, (_, at) => pending(web, slots + at + 1));
    const status = TaskStatus.fromPartial({ state: TaskState.RUNNING, atMs: it.clock.now() });
    await it.write(...added.map((one) => createAction('task', { ...one, nodeId: 'big', status })));
    t.is(it.room(web, 20)?.replicas, replicas, 'no room while they start');
    await it.clock.advance(80_000);
    slots = replicas;
    if (counts.push(replicas) > 8) break;
  }
  t.deepEqual(counts, [2, 4, 6, 7, 8]);
  t.is(it.expectedOn('big'), 400);
});

test('the room check uses the working version after a failed update', async (t) => {
  const failed = serviceFixture({
    id: 'web',
    specVersion: 2,
    spec: { task: taskSpecFixture(reserving(5000)) },
    updateStatus: { state: 'paused' },
    workingVersion: { specVersion: 1, spec: { task: taskSpecFixture(reserving(300)) } },
  });
  const it = await cluster(t, [sizedNode('a', 1000)], [failed], []);
  t.is(it.room(failed, 5)?.replicas, 3);
});

test('the room check lets a service preempt for its reservation, but not for an estimate', async (t) => {
  const labels = { 'shoal.place-priority': '1' };
  const [batch, reserved, plain] = [
    service('batch', reserving(900)),
    service('reserved', reserving(300), { labels }),
    service('plain', {}, { labels }),
  ];
  const it = await cluster(
    t,
    [sizedNode('a', 1000)],
    [batch, reserved, plain],
    [running(batch, 'a')],
    { plain: 300 },
  );
  t.is(it.room(reserved, 2), undefined);
  t.is(it.room(plain, 2)?.replicas, 0);
});

test('the room check stops at a slot whose volume is on a full node', async (t) => {
  const mounts = [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data' }];
  const web = service('web', { container: { image: 'app:1', mounts } }, { autoscale: { max: 9 } });
  const it = await cluster(t, [sizedNode('a', 250)], [web], [], { web: 200 });
  const second = pending(web, 2);
  await it.place(pending(web, 1), second);
  await it.write(
    taskDesiredStateAction(second.id, TaskState.REMOVE),
    ended(second, TaskState.SHUTDOWN),
    createAction('node', sizedNode('b', 1000)),
  );
  t.is(it.room(web, 4)?.replicas, 1);
});

test("a stack's next local volume joins the others, unless only another node has room", async (t) => {
  const labels = { 'com.docker.stack.namespace': 'shop', 'shoal.lifecycle': 'compose' };
  const ids = ['db', 'cache', 'search', 'archive'];
  const services = ids.map((id) =>
    service(
      id,
      { container: { image: 'app:1', mounts: [{ type: 'volume', source: id, target: '/data' }] } },
      { labels },
    ),
  );
  const it = await cluster(t, [sizedNode('a', 1000), sizedNode('b', 1000)], services, [], {
    db: 600,
    cache: 100,
    search: 500,
    archive: 900,
  });
  const nodeIds = [];
  for (const one of services) nodeIds.push(...(await it.place(pending(one))));
  t.deepEqual(nodeIds, ['a', 'a', 'b', 'a']);
});

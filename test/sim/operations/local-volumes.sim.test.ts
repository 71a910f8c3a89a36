// The rules for tasks with local volumes, one scenario each. The oracle checks every commit and every write.
import test from 'ava';
import { listVolumeLocations } from '../../../manager/api/control/volumes/volume-locations.ts';
import { dataLeftBehind } from '../../../manager/problems/data.ts';
import { isNeededCopy } from '../../../manager/safety/needed-copies.ts';
import { removeAction, updateAction } from '../../../manager/store/tables.ts';
import {
  type Service,
  type ServiceSpec,
  TaskSpec,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { LIFECYCLE_LABEL } from '../../../shared/labels/names.ts';
import { locationEvent } from '../../../shared/model/cluster/swarm-events.ts';
import { withReplicas } from '../../../shared/model/service/replicas.ts';
import { isBetweenRuns } from '../../../shared/model/service/restart-policy.ts';
import { Client } from './client.ts';
import { isLive } from './oracle/facts.ts';
import { NODES, startWorkers } from './scripts/moves.ts';
import { type SpecOptions, serviceSpec } from './specs.ts';
import type { World } from './world/world.ts';

const GIB = 1024 ** 3;
const policy = (value: string) => ({ 'shoal.place-volume': value });
const reserving = (gib: number) => ({ resources: { reservations: { memoryBytes: gib * GIB } } });
const on = (id: string) => ({ placement: { constraints: [`node.id==${id}`] } });
const withTask = (task: SpecOptions['task']) => (spec: ServiceSpec) => ({
  ...spec,
  task: TaskSpec.fromPartial({
    ...task,
    container: spec.task?.container,
    restart: spec.task?.restart,
  }),
});
const record = (world: World, id = 'data') => world.store.get('location', id);
const database = (client: Client) => client.service('db') as Service;
const addService = (client: Client, name: string, options: SpecOptions) =>
  client.create('service', serviceSpec(name, 'db:1', options));
/** Returns why a service's task is pending. */
const reasonOf = (client: Client, name: string) =>
  client.tasks(name).findLast(isLive)?.status?.err ?? '';

async function start() {
  const world = await startWorkers();
  return { world, client: new Client(world) };
}

/** Starts the service `db` on n1, which is not the scheduler's first choice, and then removes its constraint. */
async function withDatabase(options: SpecOptions = {}) {
  const { world, client } = await start();
  await addService(client, 'db', {
    data: ['data'],
    ...options,
    task: { ...options.task, ...on('n1') },
  });
  await world.run(2_000);
  await client.update('db', withTask(options.task));
  await world.run(2_000);
  return { world, client };
}

async function recover(world: World, id: string): Promise<void> {
  world.host(id).repair();
  await world.run(100);
}

test('the record survives scaling to zero, and the removal of the service', async (t) => {
  const { world, client } = await withDatabase();
  for (const replicas of [0, 1]) {
    await client.update('db', (spec) => withReplicas(spec, replicas));
    await world.run(3_000);
  }
  t.deepEqual(client.nodesOf('db'), ['n1']);
  await client.remove('service', 'db');
  await world.run(700_000);
  await addService(client, 'renamed', { data: ['data'] });
  await world.run(2_000);
  t.deepEqual(client.nodesOf('renamed'), ['n1']);
});

test('the record is forgotten once the user has removed the service and the volume', async (t) => {
  const { world, client } = await withDatabase();
  await client.remove('service', 'db');
  await world.run(3_000);
  world.host('n1').disk.volumes.clear();
  await world.run(700_000);
  t.is(record(world), undefined);
});

test('choosing the copy of a container that waits for its restart keeps the id of that copy', async (t) => {
  const { world, client } = await start();
  const end = { state: TaskState.FAILED, afterMs: 300 };
  world.behaviorOf = () => ({ pullMs: 50, readyMs: 50, stopMs: 300, end });
  const labels = { [LIFECYCLE_LABEL]: 'compose' };
  await addService(client, 'db', { data: ['data'], labels, task: on('n1') });
  t.true(await world.reaches(() => client.tasks('db').some(isBetweenRuns), 10_000, 50));
  const before = record(world)?.copyId;
  await client.changeLocation('use', 'data', 'n1');
  t.truthy(before);
  t.is(record(world)?.copyId, before);
});

test('a task waits for a lost node by default, names the choices, and starts empty on request', async (t) => {
  const { world, client } = await withDatabase();
  await t.throwsAsync(client.changeLocation('empty', 'data'), { message: /on n1, which is up/ });
  world.host('n1').die();
  await world.run(60_000);
  t.deepEqual(client.nodesOf('db'), []);
  const choices = /data is on n1, which is down: wait for the node, restore a backup .* --empty/;
  t.regex(reasonOf(client, 'db'), choices);
  await t.throwsAsync(client.remove('node', 'n1'), {
    message: /only current copy of volume data/,
  });
  world.host('n0').disk.put('data', 7);
  await client.changeLocation('empty', 'data');
  await world.run(3_000);
  t.deepEqual([client.nodesOf('db'), world.host('n0').disk.setAside[0]?.lastWrite], [['n0'], 7]);
});

test('a restore on another node ends the wait, but does not replace data that is in use', async (t) => {
  const { world, client } = await withDatabase({ labels: policy('follow') });
  t.deepEqual(await client.changeLocation('restored', 'data', 'n2'), []);
  world.host('n1').die();
  await world.run(5_000);
  const writes = world.ledger.acknowledged.get('data') ?? 0;
  world.host('n2').disk.put('data', writes);
  await client.changeLocation('restored', 'data', 'n2');
  await world.run(3_000);
  await recover(world, 'n1');
  await world.run(3_000);
  t.deepEqual(client.nodesOf('db'), ['n2']);
});

test('prefer fails over, reports it, and returns to all old volumes with one request', async (t) => {
  const { world, client } = await withDatabase({ data: ['data', 'wal'], labels: policy('prefer') });
  const events: (string | undefined)[] = [];
  world.observers.push({
    committed: ({ changes }) => {
      for (const { table, previous, object } of changes)
        if (table === 'location') events.push(locationEvent(previous, object)?.action);
    },
  });
  world.host('n1').die();
  const old = new Map(world.ledger.acknowledged);
  await world.run(5_000);
  t.deepEqual(client.nodesOf('db'), ['n0']);
  t.deepEqual(events.filter(Boolean), ['start-empty', 'start-empty']);
  t.regex(dataLeftBehind(world.store, database(client)).remedy ?? '', /"shoal volume use \w+ n1"/);
  await t.throwsAsync(client.changeLocation('use', 'data', 'n1'), { message: /n1 is down/ });
  await recover(world, 'n1');
  await client.changeLocation('use', 'data', 'n1');
  await world.run(5_000);
  t.deepEqual(client.nodesOf('db'), ['n1']);
  for (const [name, writes] of old) {
    t.true((world.host('n1').disk.volumes.get(name)?.lastWrite ?? 0) > writes);
    t.true(world.host('n0').disk.volumes.has(name));
  }
  t.deepEqual(
    [dataLeftBehind(world.store, database(client)), world.host('n1').disk.setAside],
    [{}, []],
  );
});

test('a failover never uses the source of an earlier move', async (t) => {
  const { world, client } = await withDatabase({ labels: policy('prefer') });
  await client.drain('n2', 0);
  await client.changeLocation('move', 'data', 'n0');
  await world.run(5_000);
  const outdated = world.host('n1').disk.volumes.get('data');
  world.host('n0').die();
  await world.run(5_000);
  t.deepEqual([client.nodesOf('db'), world.host('n1').disk.setAside], [['n1'], [outdated]]);
});

test('a drain waits past its deadline while no node has space, and the task can restart', async (t) => {
  const { world, client } = await withDatabase();
  for (const id of NODES) world.host(id).disk.freeBytes = 50;
  await client.drain('n1', 0);
  await world.run(30_000);
  t.regex(record(world)?.move?.problem ?? '', /n0: not enough free space \(needs 100 B, 50 B/);
  world.host('n1').tasks.kill();
  await world.run(5_000);
  t.deepEqual(client.nodesOf('db'), ['n1']);
  world.host('n2').disk.freeBytes = 500;
  await world.run(130_000);
  t.deepEqual(client.nodesOf('db'), ['n2']);
});

test('the drain of a node that is down reports why its volume cannot move', async (t) => {
  const { world, client } = await withDatabase({ labels: policy('follow') });
  world.host('n1').die();
  await world.run(60_000);
  await client.drain('n1', 0);
  await world.run(5_000);
  const [status] = listVolumeLocations(world.store, { volume: '', nodeId: 'n1' });
  t.deepEqual([status?.isLeaving, status?.location?.move?.problem], [true, 'n1 is down']);
  await recover(world, 'n1');
  await world.run(30_000);
  t.notDeepEqual(client.nodesOf('db'), ['n1']);
  t.deepEqual(client.nodesOf('db').length, 1);
});

test('keep-volumes and require stop the task in place, also through a reboot', async (t) => {
  for (const value of ['prefer', 'require']) {
    const { world, client } = await withDatabase({ labels: policy(value) });
    await client.drain('n1', 0, { keepVolumes: value === 'prefer' });
    await world.run(30_000);
    t.regex(reasonOf(client, 'db'), /volume data is on n1: drained/);
    world.host('n1').die();
    await world.run(30_000);
    t.deepEqual(client.nodesOf('db'), []);
    await recover(world, 'n1');
    await client.activate('n1');
    await world.run(3_000);
    t.deepEqual([client.nodesOf('db'), world.firstPasses], [['n1'], []]);
  }
});

test('a drain stops a task in place if its constraints allow no other node', async (t) => {
  const { world, client } = await withDatabase();
  await client.update('db', withTask(on('n1')));
  await client.drain('n1', 0);
  await world.run(30_000);
  t.deepEqual([client.nodesOf('db'), record(world)?.move], [[], undefined]);
  await client.update('db', withTask({}));
  await world.run(10_000);
  t.deepEqual(client.nodesOf('db'), ['n0']);
});

test('ignore has no record, and a volume that several replicas mount has no single current copy', async (t) => {
  const { world, client } = await withDatabase({ labels: policy('ignore') });
  world.ledger.untracked.add('data').add('cache');
  await addService(client, 'many', {
    data: ['cache'],
    replicas: 3,
    labels: { 'shoal.place-copies': 'per-node' },
  });
  await client.drain('n1', 0);
  await world.run(5_000);
  const records = listVolumeLocations(world.store, { volume: '', nodeId: '' });
  t.true(records.every(({ location, isPerNode }) => location?.volume === 'cache' && isPerNode));
  t.false([...client.nodesOf('db'), ...client.nodesOf('many')].includes('n1'));
});

test('the waiting task of a service that is removed during a move does not start', async (t) => {
  const { world, client } = await withDatabase();
  const id = client.service('db')?.id ?? '';
  await client.changeLocation('move', 'data', 'n2');
  const waiting = () => [...world.store.tasksOfService(id)].find(({ nodeId }) => nodeId === '');
  await world.until('the replacement', () => Boolean(waiting()?.status?.err));
  const taskId = waiting()?.id;
  const nodeIds = new Set<string>();
  world.observers.push({
    committed: ({ changes }) => {
      for (const { table, object } of changes)
        if (table === 'task' && object.id === taskId) nodeIds.add(object.nodeId);
    },
  });
  await client.remove('service', id);
  await world.run(5_000);
  t.deepEqual([...nodeIds], ['']);
});

test('a new constraint moves the data, unless the other node has data of its own', async (t) => {
  const { world, client } = await withDatabase();
  world.host('n2').disk.put('data', 3);
  await client.update('db', withTask(on('n2')));
  await world.run(30_000);
  t.regex(
    reasonOf(client, 'db'),
    /n2: volume data already exists there .*volume rm --node n2 data/,
  );
  world.host('n2').disk.volumes.clear();
  await world.run(130_000);
  t.deepEqual(client.nodesOf('db'), ['n2']);
});

test('a start-first update that does not fit beside the old task stops it first', async (t) => {
  const { world, client } = await withDatabase({ order: 'start-first', task: reserving(5) });
  await client.update('db', withTask({ ...reserving(5), forceUpdate: 1 }));
  await world.run(8_000);
  const [task] = world.host('n1').tasks.running;
  t.deepEqual([task?.spec?.forceUpdate, client.nodesOf('db')], [1, ['n1']]);
});

test('the first task of a group chooses a node with capacity for the whole group', async (t) => {
  const { world, client } = await start();
  for (const id of ['n0', 'n1'])
    await addService(client, id, { task: { ...reserving(4), ...on(id) } });
  for (const name of ['x', 'y']) await addService(client, name, { task: on('n2') });
  const labels = { 'shoal.place-group': 'g', 'shoal.place-group-reserve': `memory=${6 * GIB}` };
  for (const name of ['first', 'second']) {
    await world.run(2_000);
    await addService(client, name, { data: ['files'], labels, task: reserving(3) });
  }
  await world.run(2_000);
  t.deepEqual([client.nodesOf('first'), client.nodesOf('second')], [['n2'], ['n2']]);
  await client.drain('n2', 0);
  await world.run(5_000);
  t.regex(
    record(world, 'files')?.move?.problem ?? '',
    /insufficient memory \(needs 6144 MiB\) for the group/,
  );
});

test('services on two nodes that become a group move their volumes together', async (t) => {
  const { world, client } = await start();
  await addService(client, 'a', { data: ['one'] });
  await addService(client, 'b', { data: ['two'] });
  await world.run(2_000);
  t.notDeepEqual(client.nodesOf('a'), client.nodesOf('b'));
  for (const name of ['a', 'b']) {
    await client.update(name, (spec) => ({ ...spec, labels: { 'shoal.place-group': 'g' } }));
  }
  await world.run(10_000);
  t.deepEqual([client.nodesOf('a'), world.firstPasses.length], [client.nodesOf('b'), 1]);
});

test('tasks that are replaced as their services become a group gather on one node', async (t) => {
  const { world, client } = await start();
  const names = [...'abcdefghijkl'];
  for (const name of names) await addService(client, name, {});
  await world.run(2_000);
  const nodes = () => new Set(names.flatMap((name) => client.nodesOf(name)));
  t.is(nodes().size, NODES.length);
  // The old tasks keep running until their replacements are placed, at different times.
  const labels = { 'shoal.place-group': 'g' };
  for (const name of names) await client.update(name, (spec) => ({ ...spec, labels }));
  // Replacing the lowest ID first changes which old task decides the group's node.
  const byId = [...world.store.all('task')].sort((a, b) => (a.id < b.id ? -1 : 1));
  for (const { serviceName: name } of byId) {
    await client.update(name, (spec) => ({
      ...spec,
      task: spec.task && { ...spec.task, forceUpdate: 1 },
    }));
    await world.run(2_000);
  }
  t.is(nodes().size, 1);
});

test('separate volumes with one name stay separate, and never share a node', async (t) => {
  const { world, client } = await start();
  world.ledger.untracked.add('data');
  for (const name of ['a', 'b', 'c'])
    await addService(client, name, { data: ['data'], labels: policy('prefer') });
  await world.run(3_000);
  const placement = () => ['a', 'b', 'c'].flatMap((name) => client.nodesOf(name));
  const before = placement();
  t.deepEqual([...before].sort(), [...NODES]);
  await client.drain('n0', 0);
  await world.run(10_000);
  t.deepEqual(placement(), before);
  t.regex(
    world.store.byKey('location', 'node', 'n0')[0]?.move?.problem ?? '',
    /has another volume named data/,
  );
});

test('the slots of a service stop one at a time in a drain', async (t) => {
  const { world, client } = await withDatabase({ data: ['db-{{.Task.Slot}}'], replicas: 3 });
  await client.drain('n1', 0);
  let fewest = 3;
  world.observers.push({
    committed() {
      fewest = Math.min(fewest, client.nodesOf('db').length);
    },
  });
  await world.run(30_000);
  t.deepEqual([fewest, client.nodesOf('db').includes('n1')], [2, false]);
});

test('a running task without a record gets one, and its data can then move', async (t) => {
  const { world, client } = await withDatabase();
  const running = client.ready('db').map(({ id }) => id);
  world.commit('restore', [
    removeAction('location', 'data'),
    ...client.tasks('db').map((task) => updateAction('task', { ...task, localVolumes: undefined })),
  ]);
  world.changeLeader();
  await world.run(10_000);
  t.is(record(world)?.nodeId, 'n1');
  t.deepEqual(
    client.ready('db').map(({ id }) => id),
    running,
  );
  await client.drain('n1', 0);
  await world.run(10_000);
  t.deepEqual(client.nodesOf('db'), ['n0']);
});

test('a record from an older backup does not make the outdated copy current', async (t) => {
  const { world, client } = await withDatabase({ labels: policy('follow') });
  const old = record(world) as NonNullable<ReturnType<typeof record>>;
  await client.changeLocation('move', 'data', 'n2');
  await world.run(5_000);
  await client.update('db', (spec) => withReplicas(spec, 0));
  await world.run(3_000);
  world.commit('restore', [updateAction('location', { ...old, meta: record(world)?.meta })]);
  await client.update('db', (spec) => withReplicas(spec, 1));
  await client.drain('n1', 0);
  await world.run(5_000);
  t.regex(reasonOf(client, 'db'), /is a copy that moved to n2: choose the current copy/);
  await client.changeLocation('use', 'data', 'n2');
  await world.run(5_000);
  t.deepEqual(client.nodesOf('db'), ['n2']);
});

test('a task keeps running while the destination of its volume cannot fetch its image', async (t) => {
  const { world, client } = await withDatabase();
  const [{ id } = { id: '' }] = client.ready('db');
  for (const node of NODES) world.host(node).canPull = false;
  await client.drain('n1', 0);
  await world.run(20_000);
  t.like(client.ready('db'), [{ id }]);
  t.regex(record(world)?.move?.problem ?? '', /cannot fetch the image db:1/);
  for (const node of NODES) world.host(node).canPull = true;
  await world.until('the move', () => client.ready('db')[0]?.nodeId === 'n0');
});

for (const [own, shared] of [
  ['n0', 'n1'],
  ['n1', 'n0'],
] as const) {
  test(`a volume on ${own} joins one on ${shared} that the replicas of another service use`, async (t) => {
    const { world, client } = await start();
    const labels = policy('follow');
    await addService(client, 'db', { data: ['data'], labels, task: on(shared) });
    await addService(client, 'web', { data: ['cache'], labels, task: on(own) });
    await world.run(2_000);
    await client.update('db', (spec) => withReplicas(spec, 2));
    const { task } = serviceSpec('web', 'db:1', { data: ['cache', 'data'] });
    const mounts = task?.container?.mounts.map((one) => ({ ...one, readOnly: true })) ?? [];
    await client.update('web', (spec) => ({
      ...spec,
      task: TaskSpec.fromPartial({ ...task, container: { ...task?.container, mounts } }),
    }));
    await world.run(30_000);
    t.deepEqual([client.nodesOf('web'), record(world, 'cache')?.nodeId], [[shared], shared]);
  });
}

const scale = (client: Client, replicas: number) =>
  client.update('db', (spec) => withReplicas(spec, replicas));

for (const replicas of [1, 2]) {
  test(`after a scale to zero, ${replicas} new replicas return to the copies of the earlier ones`, async (t) => {
    const { world, client } = await start();
    world.ledger.untracked.add('data');
    const task = { placement: { constraints: ['node.id!=n0'] } };
    const before = await client.start(
      serviceSpec('db', 'db:1', { data: ['data'], replicas: 2, task }),
    );
    await world.run(1_000);
    await scale(client, 0);
    await world.until('no tasks', () => client.tasks('db').length === 0);
    t.deepEqual(
      NODES.filter((id) => isNeededCopy(world.store, 'data', id)),
      before.toSorted(),
    );
    await client.update('db', withTask({}));
    for (const id of before) await client.start(serviceSpec(`on-${id}`, 'web:1', { task: on(id) }));
    await scale(client, replicas);
    await world.until('the replicas', () => client.ready('db').length === replicas);
    t.deepEqual(client.nodesOf('db'), before.slice(0, replicas));
  });
}

test('a service waits if its volume was removed, until the operator starts it empty', async (t) => {
  const { world, client } = await start();
  world.ledger.untracked.add('data');
  const spec = serviceSpec('db', 'db:1', { data: ['data'], labels: policy('follow') });
  const [nodeId = ''] = await client.start(spec);
  const removeVolume = async () => {
    await world.until('no tasks', () => client.nodesOf('db').length === 0);
    world.host(nodeId).disk.volumes.delete('data');
  };
  await world.run(1_000);
  await scale(client, 0);
  await removeVolume();
  await scale(client, 1);
  await world.run(10_000);
  t.deepEqual(client.nodesOf('db'), []);

  await client.replaceVolumes({ id: 'replacement1', volumes: [{ volume: 'data' }] });
  await world.until('the task', () => client.ready('db').length === 1, 120_000);

  await client.remove('service', database(client).id);
  await removeVolume();
  t.deepEqual(await client.start(spec), [nodeId], 'a new service has no data to lose');
});

test('a prune keeps the volumes of the slots that were scaled down', async (t) => {
  const { world, client } = await start();
  const spec = serviceSpec('db', 'db:1', { data: ['data-{{.Task.Slot}}'], replicas: 3 });
  const [, , third = ''] = await client.start(spec);
  await world.run(1_000);
  await scale(client, 1);
  await world.until('one task', () => client.tasks('db').length === 1);
  const keeping = () => NODES.filter((id) => isNeededCopy(world.store, 'data-3', id));
  t.deepEqual(keeping(), [third]);
  await client.remove('service', database(client).id);
  t.deepEqual(keeping(), []);
});

test('a prune keeps the content that a replacement on another node has left', async (t) => {
  const { world, client } = await start();
  world.ledger.untracked.add('data');
  const [first = ''] = await client.start(serviceSpec('db', 'db:1', { data: ['data'] }));
  const node = NODES.findLast((id) => id !== first) ?? '';
  await client.replaceVolumes({ id: 'replacement1', volumes: [{ volume: 'data', node }] });
  await world.until('the end', () => client.nodesOf('db')[0] === node);
  const names = ['data', 'data-outdated-20270101-2125'];
  const kept = () => names.filter((name) => isNeededCopy(world.store, name, first));
  t.deepEqual(kept(), names);
  await client.remove('service', database(client).id);
  t.deepEqual(kept(), []);
});

test('a prune keeps the previous content of a volume that had no service', async (t) => {
  const { world, client } = await start();
  const [node = ''] = NODES;
  world.ledger.untracked.add('data');
  world.host(node).disk.put('data', 1);
  await client.replaceVolumes({ id: 'replacement1', volumes: [{ volume: 'data', node }] });
  const replacement = () => world.store.cluster()?.volumeReplacements[0];
  await world.until('the end', () => replacement()?.phase === 'done');
  t.true(isNeededCopy(world.store, replacement()?.volumes[0]?.setAside ?? '', node));
});

test('a replacement keeps the data that a failover has left, and the content for a revert', async (t) => {
  const { world, client } = await start();
  world.ledger.untracked.add('data');
  const [first = ''] = await client.start(
    serviceSpec('db', 'db:1', { data: ['data'], labels: policy('prefer') }),
  );
  await world.run(1_000);
  Object.assign(world.host(first).disk.volumes.get('data') ?? {}, { lastWrite: 1 });
  world.host(first).die();
  await world.until('the failover', () => client.nodesOf('db').some((id) => id !== first));
  world.host(first).repair();
  await world.run(10_000);
  await client.replaceVolumes({ id: 'replacement1', volumes: [{ volume: 'data' }] });
  const replacement = () => world.store.cluster()?.volumeReplacements[0];
  await world.until('the end', () => replacement()?.phase === 'done');
  const { setAside = '', nodeId = '' } = replacement()?.volumes[0] ?? {};
  t.truthy(dataLeftBehind(world.store, database(client)).cause);
  t.true(isNeededCopy(world.store, 'data', first));
  t.true(isNeededCopy(world.store, setAside, nodeId));
  t.false(isNeededCopy(world.store, setAside, first));
});

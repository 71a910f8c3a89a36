// The rules for tasks with local volumes, one scenario each, with the real leader loops and model hosts.
import test, { type ExecutionContext } from 'ava';
import { removeNode } from '../../../manager/api/control/nodes/nodes.ts';
import { listVolumeLocations } from '../../../manager/api/control/volumes/volume-locations.ts';
import {
  dataLeftBehind,
  dataUnavailable,
} from '../../../manager/integrations/events/alert-rules.ts';
import { removeAction } from '../../../manager/store/tables.ts';
import {
  Node,
  NodeRole,
  type Service,
  type ServiceSpec,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { locationEvent } from '../../../shared/model/cluster/swarm-events.ts';
import { withReplicas } from '../../../shared/model/service/replicas.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import { taskSpecFixture } from '../../support/objects.ts';
import { partialFake } from '../../support/partial-fake.ts';
import { NODES, type ServiceOptions, World } from './world.ts';

const GIB = 1024 ** 3;
const policy = (value: string) => ({ 'shoal.place-volume': value });
const reserving = (gib: number) => ({ resources: { reservations: { memoryBytes: gib * GIB } } });
const on = (id: string) => ({ placement: { constraints: [`node.id==${id}`] } });
const withTask = (task: ServiceOptions['task']) => (spec: ServiceSpec) => ({
  ...spec,
  task: taskSpecFixture({ ...task, container: spec.task?.container }),
});

async function start(t: ExecutionContext): Promise<World> {
  const world = await World.start();
  t.teardown(() => world.stop());
  return world;
}

/** Starts the service `db` on n1, which is not the scheduler's first choice, and then removes its constraint. */
async function withDatabase(t: ExecutionContext, options: ServiceOptions = {}): Promise<World> {
  const world = await start(t);
  await world.addService('db', {
    volumes: ['data'],
    ...options,
    task: { ...options.task, ...on('n1') },
  });
  await world.run(2);
  await world.update('db', withTask(options.task));
  await world.run(2);
  return world;
}

const record = (world: World, id = 'data') => world.store.get('location', id);
const service = (world: World) => world.store.byName('service', 'db') as Service;
const remove = (world: World, name: string) =>
  world.writer.write([removeAction('service', world.idOf(name))]);

function announce(
  world: World,
  id: string,
  features: readonly string[],
  role: NodeRole = NodeRole.WORKER,
) {
  return world.change('node', id, (node) =>
    Node.fromPartial({
      ...node,
      spec: { ...node.spec, role },
      description: { ...node.description, features: [...features] },
    }),
  );
}

test('the record survives scaling to zero, and the removal of the service', async (t) => {
  const world = await withDatabase(t);
  for (const replicas of [0, 1]) {
    await world.update('db', (spec) => withReplicas(spec, replicas));
    await world.run(3);
  }
  t.deepEqual(world.nodesOf('db'), ['n1']);
  await remove(world, 'db');
  await world.run(700);
  await world.addService('renamed', { volumes: ['data'] });
  await world.run(2);
  t.deepEqual([world.nodesOf('renamed'), [...world.violations]], [['n1'], []]);
});

test('the record is forgotten once the user has removed the service and the volume', async (t) => {
  const world = await withDatabase(t);
  await remove(world, 'db');
  await world.run(3);
  world.host('n1').volumes.clear();
  await world.run(700);
  t.is(record(world), undefined);
});

test('follow waits for a lost node, names the choices, and starts empty on request', async (t) => {
  const world = await withDatabase(t, { labels: policy('follow') });
  await t.throwsAsync(world.request('empty', 'data'), { message: /on n1, which is up/ });
  world.fail('n1', 'crash');
  await world.run(60);
  t.deepEqual(world.nodesOf('db'), []);
  const choices = /data is on n1, which is down: wait for the node, restore a backup .* --empty/;
  t.regex(world.reasonOf('db'), choices);
  const tasks = [...world.store.tasksOfService(world.idOf('db'))];
  t.regex(dataUnavailable(world.store, service(world), tasks).message ?? '', choices);
  const deps = partialFake<Parameters<typeof removeNode>[0]>({
    store: world.store,
    writer: world.writer,
    clock: world.clock,
    consensus: partialFake({ status: () => partialFake({ members: [] }) }),
  });
  await t.throwsAsync(removeNode(deps, 'n1', false), {
    message: /only current copy of volume data/,
  });
  world.host('n0').volumes.set('data', { id: '', writes: 7, movedTo: '' });
  await world.request('empty', 'data');
  await world.run(3);
  t.deepEqual([world.nodesOf('db'), world.host('n0').setAside[0]?.writes], [['n0'], 7]);
});

test('a restore on another node ends the wait, but does not replace data that is in use', async (t) => {
  const world = await withDatabase(t, { labels: policy('follow') });
  t.deepEqual(await world.request('restored', 'data', 'n2'), []);
  world.fail('n1', 'crash');
  await world.run(5);
  const writes = world.acknowledged.get('data') ?? 0;
  world.host('n2').volumes.set('data', { id: '', writes, movedTo: '' });
  await world.request('restored', 'data', 'n2');
  await world.run(3);
  await world.recover('n1');
  await world.run(3);
  t.deepEqual([world.nodesOf('db'), [...world.violations]], [['n2'], []]);
});

test('prefer fails over, reports it, and returns to all old volumes with one request', async (t) => {
  const world = await withDatabase(t, { volumes: ['data', 'wal'] });
  const before = record(world);
  world.fail('n1', 'crash');
  const old = new Map(world.acknowledged);
  await world.run(5);
  t.deepEqual(world.nodesOf('db'), ['n0']);
  t.like(locationEvent(before, record(world) as NonNullable<typeof before>), {
    action: 'start-empty',
  });
  t.regex(dataLeftBehind(world.store, service(world)).message ?? '', /"shoal volume use \w+ n1"/);
  await t.throwsAsync(world.request('use', 'data', 'n1'), { message: /n1 is down/ });
  await world.recover('n1');
  await world.request('use', 'data', 'n1');
  await world.run(5);
  t.deepEqual(world.nodesOf('db'), ['n1']);
  for (const [name, writes] of old) {
    t.true((world.host('n1').volumes.get(name)?.writes ?? 0) > writes);
    t.true(world.host('n0').volumes.has(name));
  }
  t.deepEqual([dataLeftBehind(world.store, service(world)), world.host('n1').setAside], [{}, []]);
});

test('a failover never uses the source of an earlier move', async (t) => {
  const world = await withDatabase(t);
  await world.drain('n2');
  await world.request('move', 'data', 'n0');
  await world.run(5);
  const outdated = world.host('n1').volumes.get('data');
  world.fail('n0', 'crash');
  await world.run(5);
  t.deepEqual([world.nodesOf('db'), world.host('n1').setAside], [['n1'], [outdated]]);
});

test('a drain waits past its deadline while no node has space, and the task can restart', async (t) => {
  const world = await withDatabase(t);
  for (const id of NODES) world.host(id).freeBytes = 50;
  await world.drain('n1');
  await world.run(30);
  t.regex(record(world)?.move?.problem ?? '', /n0: not enough free space \(needs 100 B, 50 B/);
  world.host('n1').containers.clear();
  await world.run(5);
  t.deepEqual(world.nodesOf('db'), ['n1']);
  world.host('n2').freeBytes = 500;
  await world.run(130);
  t.deepEqual([world.nodesOf('db'), [...world.violations]], [['n2'], []]);
});

test('the drain of a node that is down reports why its volume cannot move', async (t) => {
  const world = await withDatabase(t, { labels: policy('follow') });
  world.fail('n1', 'crash');
  await world.run(60);
  await world.drain('n1');
  await world.run(5);
  const [status] = listVolumeLocations(world.store, { volume: '', nodeId: 'n1' });
  t.deepEqual([status?.isLeaving, status?.location?.move?.problem], [true, 'n1 is down']);
  await world.recover('n1');
  await world.run(30);
  t.notDeepEqual(world.nodesOf('db'), ['n1']);
  t.deepEqual([world.nodesOf('db').length, [...world.violations]], [1, []]);
});

test('keep-volumes and require stop the task in place, also through a reboot', async (t) => {
  for (const value of ['prefer', 'require']) {
    const world = await withDatabase(t, { labels: policy(value) });
    await world.drain('n1', value === 'prefer');
    await world.run(30);
    t.regex(world.reasonOf('db'), /volume data is on n1: drained/);
    world.fail('n1', 'crash');
    await world.run(30);
    t.deepEqual(world.nodesOf('db'), []);
    await world.recover('n1');
    await world.activate('n1');
    await world.run(3);
    t.deepEqual([world.nodesOf('db'), world.firstPasses, [...world.violations]], [['n1'], [], []]);
  }
});

test('a drain stops a task in place if its constraints allow no other node', async (t) => {
  const world = await withDatabase(t);
  await world.update('db', withTask(on('n1')));
  await world.drain('n1');
  await world.run(30);
  t.deepEqual([world.nodesOf('db'), record(world)?.move], [[], undefined]);
  await world.update('db', withTask({}));
  await world.run(10);
  t.deepEqual([world.nodesOf('db'), [...world.violations]], [['n0'], []]);
});

test('ignore, and a volume that several replicas mount, have no record', async (t) => {
  const world = await withDatabase(t, { labels: policy('ignore') });
  await world.addService('many', { volumes: ['cache'], replicas: 3 });
  await world.drain('n1');
  await world.run(5);
  t.is(world.store.count('location'), 0);
  t.false([...world.nodesOf('db'), ...world.nodesOf('many')].includes('n1'));
});

test('a new constraint moves the data, unless the other node has data of its own', async (t) => {
  const world = await withDatabase(t);
  world.host('n2').volumes.set('data', { id: '', writes: 3, movedTo: '' });
  await world.update('db', withTask(on('n2')));
  await world.run(30);
  t.regex(world.reasonOf('db'), /n2: volume data already exists there and is not empty/);
  world.host('n2').volumes.clear();
  await world.run(130);
  t.deepEqual([world.nodesOf('db'), [...world.violations]], [['n2'], []]);
});

test('a start-first update that does not fit beside the old task stops it first', async (t) => {
  const world = await withDatabase(t, { order: 'start-first', task: reserving(5) });
  await world.update('db', withTask({ ...reserving(5), forceUpdate: 1 }));
  await world.run(8);
  const [task] = world.host('n1').containers.values();
  t.deepEqual([task?.spec?.forceUpdate, world.nodesOf('db')], [1, ['n1']]);
});

test('the first task of a group chooses a node with capacity for the whole group', async (t) => {
  const world = await start(t);
  for (const id of ['n0', 'n1'])
    await world.addService(id, { task: { ...reserving(4), ...on(id) } });
  for (const name of ['x', 'y']) await world.addService(name, { task: on('n2') });
  const labels = { 'shoal.place-group': 'g', 'shoal.place-group-reserve': `memory=${6 * GIB}` };
  for (const name of ['first', 'second']) {
    await world.run(2);
    await world.addService(name, { volumes: ['files'], labels, task: reserving(3) });
  }
  await world.run(2);
  t.deepEqual([world.nodesOf('first'), world.nodesOf('second')], [['n2'], ['n2']]);
  await world.drain('n2');
  await world.run(5);
  t.regex(
    record(world, 'files')?.move?.problem ?? '',
    /insufficient memory \(needs 6144 MiB\) for the group/,
  );
});

test('services on two nodes that become a group move their volumes together', async (t) => {
  const world = await start(t);
  await world.addService('a', { volumes: ['one'] });
  await world.addService('b', { volumes: ['two'] });
  await world.run(2);
  t.notDeepEqual(world.nodesOf('a'), world.nodesOf('b'));
  for (const name of ['a', 'b']) {
    await world.update(name, (spec) => ({ ...spec, labels: { 'shoal.place-group': 'g' } }));
  }
  await world.run(10);
  t.deepEqual([world.nodesOf('a'), world.firstPasses.length], [world.nodesOf('b'), 1]);
  t.deepEqual([...world.violations], []);
});

test('separate volumes with one name stay separate, and never share a node', async (t) => {
  const world = await start(t);
  for (const name of ['a', 'b', 'c']) await world.addService(name, { volumes: ['data'] });
  await world.run(3);
  const placement = () => ['a', 'b', 'c'].flatMap((name) => world.nodesOf(name));
  const before = placement();
  t.deepEqual([...before].sort(), [...NODES]);
  await world.drain('n0');
  await world.run(10);
  t.deepEqual(placement(), before);
  t.regex(
    world.store.byKey('location', 'node', 'n0')[0]?.move?.problem ?? '',
    /has another volume named data/,
  );
});

test('the slots of a service stop one at a time in a drain', async (t) => {
  const world = await withDatabase(t, { volumes: ['db-{{.Task.Slot}}'], replicas: 3 });
  await world.drain('n1');
  let fewest = 3;
  await world.run(30, () => {
    fewest = Math.min(fewest, world.nodesOf('db').length);
    return false;
  });
  t.deepEqual([fewest, world.nodesOf('db').includes('n1'), [...world.violations]], [2, false, []]);
});

test('after an upgrade, running tasks get records, and their data moves once both nodes can', async (t) => {
  const world = await start(t);
  await announce(world, 'n0', [], NodeRole.MANAGER);
  await announce(world, 'n1', []);
  world.changeLeader();
  await world.addService('db', { volumes: ['data'], task: on('n1') });
  await world.run(2);
  await world.update('db', withTask({}));
  await world.run(2);
  const running = [...world.host('n1').containers.keys()];
  t.is(record(world), undefined);
  await announce(world, 'n0', FEATURES, NodeRole.MANAGER);
  await world.drain('n1');
  await world.run(10);
  t.deepEqual([...world.host('n1').containers.keys()], running);
  t.regex(record(world)?.move?.problem ?? '', /node n1 runs Shoal .* upgrade it first/);
  await announce(world, 'n1', FEATURES);
  await world.run(10);
  t.deepEqual([world.nodesOf('db'), [...world.violations]], [['n0'], []]);
});

test('a record from an older backup does not make the outdated copy current', async (t) => {
  const world = await withDatabase(t, { labels: policy('follow') });
  const old = record(world) as NonNullable<ReturnType<typeof record>>;
  await world.request('move', 'data', 'n2');
  await world.run(5);
  await world.update('db', (spec) => withReplicas(spec, 0));
  await world.run(3);
  await world.change('location', 'data', ({ meta }) => ({ ...old, meta }));
  await world.update('db', (spec) => withReplicas(spec, 1));
  await world.drain('n1');
  await world.run(5);
  t.regex(world.reasonOf('db'), /is a copy that moved to n2: choose the current copy/);
  await world.request('use', 'data', 'n2');
  await world.run(5);
  t.deepEqual([world.nodesOf('db'), [...world.violations]], [['n2'], []]);
});

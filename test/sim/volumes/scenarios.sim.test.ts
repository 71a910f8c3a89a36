import test, { type ExecutionContext } from 'ava';
import { createAction, removeAction, updateAction } from '../../../manager/store/tables.ts';
import {
  NodeAvailability,
  Placement,
  Secret,
  type Task,
  type Volume,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { Replication } from '../../../shared/gen/shoal/v1/replication.ts';
import { VolumeSnapshot } from '../../../shared/gen/shoal/v1/storage.ts';
import { CSI_ID_LABEL, CSI_TYPE_LABEL } from '../../../shared/labels/names.ts';
import { serviceFixture } from '../../support/objects.ts';
import { setAvailability } from './history.ts';
import { World } from './world.ts';

async function start(t: ExecutionContext) {
  const world = await World.start();
  t.teardown(async () => {
    await world.stop();
    if (world.violations.length > 0) throw new Error(world.violations.join());
  });
  return world;
}

async function withDatabase(t: ExecutionContext, driver: string) {
  const world = await start(t);
  await world.addVolume('data', { driver });
  await world.addService('db', 'data');
  await world.run(5);
  return { world, first: world.running('db')[0] as Task };
}

const reasons = (world: World, id: string) =>
  [...world.store.tasksOfService(id)]
    .map(({ status }) => `${status?.err} ${status?.message}`)
    .join();

test('a crash and a start-first update keep the volume attached', async (t) => {
  const { world, first } = await withDatabase(t, 'disk');
  world.host(first.nodeId).containers.clear();
  await world.run(10);
  await world.forceUpdate('db');
  await world.run(10);
  t.like(world.running('db'), [{ nodeId: first.nodeId, specVersion: 2 }]);
  t.deepEqual(world.driver.calls, ['create data', 'publish data']);
});

test('without a fence, a task waits beyond the orphan time and names the command', async (t) => {
  const { world, first } = await withDatabase(t, 'nfs');
  await world.connect(first.nodeId, false);
  await world.clock.advance(25 * 3_600_000);
  await world.run(2);
  t.deepEqual(world.running('db'), []);
  t.true(reasons(world, 'db').includes(`"shoal volume detach data ${first.nodeId}"`));
});

test('a fencing driver moves the volume only after the detach has succeeded', async (t) => {
  const { world, first } = await withDatabase(t, 'disk');
  world.driver.failWith = (kind) => (kind === 'unpublish' ? 'NOT_FOUND' : undefined);
  await world.connect(first.nodeId, false);
  await world.run(30);
  t.regex(reasons(world, 'db'), /ControllerUnpublishVolume failed: NOT_FOUND/);
  world.driver.failWith = () => undefined;
  await world.run(70);
  t.is(world.running('db').length, 1);
});

test('a task on a replicated volume is replaced after a failover, not when its node is down', async (t) => {
  const world = await start(t);
  const replication = Replication.fromPartial({
    copies: ['n1', 'n2'],
    current: ['n1'],
    primary: 'n1',
    formatted: true,
  });
  // The hosts require an attachment before they mount a volume.
  world.driver.volumes.set('data', new Set(['n1', 'n2']));
  await world.addVolume('data', { driver: 'replicated' });
  await world.change('volume', 'data', (now) => ({ ...now, replication }));
  await world.addService('db', 'data');
  await world.run(5);
  const [first] = world.running('db');
  t.is(first?.nodeId, 'n1');
  await world.connect('n1', false);
  await world.run(30);
  await world.connect('n1', true);
  await world.run(3);
  t.deepEqual(world.running('db'), [first]);
  world.host('n1').powerOff();
  await world.connect('n1', false);
  const volume = world.store.get('volume', 'data') as Volume;
  const promoted = { ...replication, current: ['n2'], primary: 'n2' };
  await world.writer.write([
    updateAction('volume', { ...volume, replication: promoted }),
    removeAction('claim', 'data/n1'),
  ]);
  await world.run(3);
  t.like(world.running('db'), [{ nodeId: 'n2' }]);
  t.deepEqual(world.driver.calls, []);
});

test('a node plugin stays on a drained node until the volume is detached', async (t) => {
  const { world, first } = await withDatabase(t, 'disk');
  const labels = { [CSI_ID_LABEL]: 'disk', [CSI_TYPE_LABEL]: 'node' };
  const mode = { $case: 'global', value: {} } as const;
  const plugin = serviceFixture({ id: 'plugin', spec: { name: 'plugin', labels, mode } });
  await world.writer.write([createAction('service', plugin)]);
  await world.run(3);
  world.driver.failWith = (kind) => (kind === 'unpublish' ? 'ABORTED' : undefined);
  await setAvailability(world, first.nodeId, NodeAvailability.DRAIN);
  await world.run(5);
  world.host(first.nodeId).containers.clear();
  await world.run(5);
  t.is(world.running('plugin').length, 3);
  world.driver.failWith = () => undefined;
  await world.run(30);
  t.deepEqual([world.running('plugin').length, world.running('db').length], [2, 1]);
});

test('a drained volume stops its tasks and is detached', async (t) => {
  const { world } = await withDatabase(t, 'disk');
  await world.change('volume', 'data', (now) => ({
    ...now,
    spec: now.spec && { ...now.spec, availability: 'drain' },
  }));
  await world.run(5);
  t.is(world.store.count('claim'), 0);
  t.regex(reasons(world, 'db'), /--availability active data/);
});

test('slots keep their volumes of a group, within the topology and the node limit', async (t) => {
  const world = await start(t);
  const requisite = [{ segments: { zone: 'b' } }];
  for (const name of 'abcde')
    await world.addVolume(name, { driver: 'disk', group: 'g', requisite });
  await world.addService('db', 'group:g', 5);
  await world.run(10);
  const layout = () =>
    world
      .running('db')
      .map((task) => `${task.nodeId} ${task.slot} ${task.volumes?.attachments[0]?.volumeId}`)
      .sort();
  const before = layout();
  t.deepEqual(
    before.map((line) => line.slice(0, 2)),
    ['n1', 'n1', 'n2', 'n2'],
  );
  t.regex(reasons(world, 'db'), /limit of 2 volumes per node/);
  world.host('n1').containers.clear();
  await world.run(15);
  t.deepEqual(layout(), before);
});

test('a slot waits for its paused volume of a group, and takes another after a drain', async (t) => {
  const world = await start(t);
  for (const name of 'ab') await world.addVolume(name, { driver: 'disk', group: 'g' });
  await world.addService('db', 'group:g');
  const volumesAfter = async (availability: string) => {
    await world.change('volume', 'a', (now) => ({
      ...now,
      spec: now.spec && { ...now.spec, availability },
    }));
    for (const { nodeId } of world.running('db')) world.host(nodeId).containers.clear();
    await world.run(15);
    return world.running('db').map((task) => task.volumes?.attachments[0]?.volumeId);
  };
  t.deepEqual(await volumesAfter('active'), ['a']);
  t.deepEqual(await volumesAfter('pause'), []);
  t.deepEqual(await volumesAfter('active'), ['a']);
  t.deepEqual(await volumesAfter('drain'), ['b']);
});

test('a hanging or rejected volume delays no other, and secrets are masked', async (t) => {
  const world = await start(t);
  const secret = Secret.fromPartial({ id: 's', spec: { name: 's', data: Buffer.from('hunter2') } });
  await world.writer.write([createAction('secret', secret)]);
  world.driver.failWith = (_, id) => ({ slow: 'hang', bad: 'INVALID_ARGUMENT' })[id];
  for (const name of ['slow', 'bad', 'good']) {
    await world.addVolume(name, { driver: 'disk', secrets: [{ key: 'k', secret: 's' }] });
  }
  await world.addService('db', 'good');
  await world.run(5);
  t.is(world.running('db').length, 1);
  await world.run(100);
  t.is(world.driver.calls.filter((call) => call === 'create bad').length, 1);
  t.is(
    world.store.get('volume', 'bad')?.problem,
    'CreateVolume failed: INVALID_ARGUMENT: {"k":"***"}',
  );
  await world.change('volume', 'bad', (now) => ({ ...now, pendingDelete: true }));
  await world.run(1);
  t.is(world.store.get('volume', 'bad'), undefined);
});

for (const [driver, expected] of [
  ['disk', { info: { capacityBytes: 9, nodeExpansionBytes: undefined }, problem: '' }],
  ['nfs', { info: { capacityBytes: 0 }, problem: 'CSI driver nfs does not support expansion' }],
] as const) {
  test(`expansion depends on the capabilities of the driver ${driver}`, async (t) => {
    const { world } = await withDatabase(t, driver);
    await world.change('volume', 'data', (now) => ({
      ...now,
      spec: now.spec && { ...now.spec, requiredBytes: 9 },
    }));
    await world.run(5);
    t.like(world.store.get('volume', 'data'), expected);
  });
}

const volumesOf = (world: World, id: string) =>
  world.running(id).map((task) => task.volumes?.attachments[0]?.volumeId);

for (const [source, names] of [
  ['group:g', 'a'],
  ['group:g', 'ab'],
  ['a', 'ab'],
] as const) {
  test(`a service that mounts ${source} cannot take a waiting slot's volume of the group ${names}`, async (t) => {
    const world = await start(t);
    for (const name of names) await world.addVolume(name, { driver: 'disk', group: 'g' });
    await world.addService('db', 'group:g');
    await world.run(5);
    await constrain(world, 'db', ['node.hostname==none']);
    await world.run(10);
    await world.addService('other', source);
    await world.run(10);
    const hasSpare = source === 'group:g' && names === 'ab';
    t.deepEqual(volumesOf(world, 'other'), hasSpare ? ['b'] : []);
    if (!hasSpare) t.regex(reasons(world, 'other'), /volume a is reserved for task db\.1/);
    await constrain(world, 'db', []);
    await world.run(10);
    t.deepEqual(volumesOf(world, 'db'), ['a']);
    await constrain(world, 'db', ['node.hostname==none']);
    await world.run(10);
    await world.writer.write([removeAction('service', 'db')]);
    await world.run(5);
    t.deepEqual(volumesOf(world, 'other'), hasSpare ? ['b'] : ['a']);
  });
}

function constrain(world: World, id: string, constraints: string[]) {
  return world.change('service', id, (now) => {
    const placement = Placement.fromPartial({ constraints });
    const task = now.spec?.task && { ...now.spec.task, placement };
    return { ...now, specVersion: now.specVersion + 1, spec: now.spec && { ...now.spec, task } };
  });
}

test('a removed task on a down node still counts as the writer of a shared volume', async (t) => {
  const world = await start(t);
  await world.addVolume('data', {
    driver: 'nfs',
    access: { scope: 'multi', sharing: 'onewriter' },
  });
  await world.addService('db', 'data');
  await world.run(5);
  const [{ nodeId }] = world.running('db') as [Task];
  await world.connect(nodeId, false);
  await world.run(5);
  await world.clock.advance(25 * 3_600_000);
  await world.run(2);
  t.deepEqual(world.running('db'), [], 'the task is not orphaned');
  await world.writer.write([removeAction('service', 'db')]);
  await world.addService('next', 'data');
  await world.run(10);
  t.deepEqual(world.running('next'), [], 'the task is not deleted');
  await world.connect(nodeId, true);
  await world.run(10);
  t.is(world.running('next').length, 1);
});

test('after a restore, a volume waits for a node that mounted it after the backup', async (t) => {
  const { world, first } = await withDatabase(t, 'nfs');
  const backup = world.backup();
  await setAvailability(world, first.nodeId, NodeAvailability.DRAIN);
  await world.run(10);
  const [{ nodeId }] = world.running('db') as [Task];
  await world.connect(nodeId, false);
  await world.restore(backup);
  await world.run(60);
  t.deepEqual(world.running('db'), []);
  t.regex(reasons(world, 'db'), new RegExp(`restored.*"shoal volume detach data ${nodeId}"`));
  await world.connect(nodeId, true);
  await world.run(10);
  t.is(world.running('db').length, 1);
});

test('a restore does not stop the task that still has its volume', async (t) => {
  const { world, first } = await withDatabase(t, 'disk');
  await world.restore(world.backup());
  await world.run(60);
  t.deepEqual(world.running('db'), [first]);
  t.is(world.store.count('claim'), 1);
  await world.forceUpdate('db');
  await world.run(15);
  t.like(world.running('db'), [{ specVersion: 2 }]);
});

test('a slow snapshot is no problem, and delays neither a move of its volume nor other volumes', async (t) => {
  const { world, first } = await withDatabase(t, 'disk');
  world.driver.failWith = (kind) => (kind === 'snapshot' ? 'IN_PROGRESS' : undefined);
  const snapshots = [VolumeSnapshot.fromPartial({ id: 's' })];
  await world.change('volume', 'data', (now) => ({ ...now, snapshots }));
  await world.run(60);
  await setAvailability(world, first.nodeId, NodeAvailability.DRAIN);
  await world.addVolume('other', { driver: 'disk' });
  await world.addService('web', 'other');
  await world.run(5);
  t.is(world.running('web').length, 1);
  await world.run(25);
  t.deepEqual(
    world.running('db').map(({ nodeId }) => nodeId === first.nodeId),
    [false],
  );
  t.like(world.store.get('volume', 'data'), { snapshots: [{ ready: false, problem: '' }] });
  world.driver.failWith = () => undefined;
  await world.run(15);
  t.like(world.store.get('volume', 'data'), { snapshots: [{ ready: true }] });
});

test('an existing volume is never deleted, and is not attached twice', async (t) => {
  const world = await start(t);
  const labels = { 'shoal.volume.existing-name': 'swarm' };
  await world.addVolume('first', { driver: 'disk', labels });
  await world.run(2);
  t.is(world.store.get('volume', 'first')?.info?.volumeId, 'swarm');
  await world.addVolume('second', { driver: 'disk', labels });
  await world.run(2);
  t.like(world.store.get('volume', 'second'), {
    info: undefined,
    problem: 'the volume in the storage system is already attached as first',
  });
  for (const id of ['second', 'first'])
    await world.change('volume', id, (now) => ({ ...now, pendingDelete: true }));
  await world.run(2);
  t.deepEqual([world.store.count('volume'), [...world.driver.volumes.keys()]], [0, ['swarm']]);
});

test('a rejected call is repeated when the volume gets another secret', async (t) => {
  const world = await start(t);
  world.driver.failWith = () => 'INVALID_ARGUMENT';
  await world.addVolume('data', { driver: 'disk', secrets: [{ key: 'k', secret: 'old' }] });
  await world.run(2);
  world.driver.failWith = () => undefined;
  const secrets = [{ key: 'k', secret: 'new' }];
  await world.change('volume', 'data', (now) => ({
    ...now,
    spec: now.spec && { ...now.spec, secrets },
  }));
  await world.run(2);
  t.like(world.store.get('volume', 'data'), { info: { volumeId: 'data' }, problem: '' });
});

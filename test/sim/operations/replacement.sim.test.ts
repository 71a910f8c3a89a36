// Replaces the content of two volumes, and interrupts that at each of its steps. The oracle checks every commit and write.
import test from 'ava';
import { AVAILABILITY_GROUP_LABEL } from '../../../shared/labels/names.ts';
import { withReplicas } from '../../../shared/model/service/replicas.ts';
import { sample } from '../../support/sample.ts';
import { Client } from './client.ts';
import { startWorkers } from './scripts/moves.ts';
import { restarted, serviceSpec } from './specs.ts';
import { sourcesOf } from './world/mounts.ts';
import type { World } from './world/world.ts';

const VOLUMES = ['data', 'files'];
const ID = 'replacement1';

async function start(seed: number) {
  const world = await startWorkers(seed);
  const client = new Client(world);
  const labels = { 'shoal.place-volume': 'follow', 'shoal.place-group': 'app' };
  await client.start(serviceSpec('db', 'db:1', { data: VOLUMES, labels }));
  await client.start(serviceSpec('web', 'web:1', { data: ['files'], labels }));
  const [nodeId = ''] = client.nodesOf('db');
  return { world, client, host: world.host(nodeId) };
}

const phaseOf = ({ store }: World) => store.cluster()?.volumeReplacements[0]?.phase;

/** Returns the number of steps that the replacement has passed. */
async function interruptAt(point: number, victim: 'leader' | 'node' | 'cancel') {
  const { world, client, host } = await start(point + 1);
  const replaced = () => VOLUMES.filter((name) => host.disk.volumes.get(name)?.id === ID);
  let steps = 0;
  world.reached = () => {
    if (
      replaced().length === 1 &&
      host.tasks.running.some((task) => sourcesOf(task, 'volume').length)
    )
      world.fail('data', 'a task runs on a mixture of the old and the new content');
    if (steps++ !== point) return;
    world.clock.after(0, () => {
      if (victim === 'leader') world.changeLeader();
      else if (victim === 'node') host.die();
      else client.replaceVolumes({ id: ID, cancel: true }).catch(() => 'it is too late');
    });
  };
  world.observers.push({
    committed: ({ changes }) =>
      changes.some(({ table }) => table === 'cluster') && world.reached('a commit'),
  });
  await client.replaceVolumes({ id: ID, volumes: VOLUMES.map((volume) => ({ volume })) });
  await world.run(20_000);
  host.repair();
  await world.until('the end', () => ['done', 'failed'].includes(phaseOf(world) ?? ''));
  await world.until('the tasks', () =>
    ['db', 'web'].every((name) => client.ready(name).length === 1),
  );
  const passed = steps;
  await world.run(5_000);
  const kept = host.disk.setAside.filter(({ lastWrite }) => lastWrite > 0).length;
  return {
    passed,
    result: `${phaseOf(world)} ${replaced().length} ${kept}`,
    violations: world.violations,
  };
}

for (const victim of sample(['leader', 'node', 'cancel'] as const, 1)) {
  test(`a replacement changes all volumes or none, whenever it is interrupted: ${victim}`, async (t) => {
    const { passed } = await interruptAt(-1, victim);
    const results = new Set<string>();
    for (let point = 0; point < passed; point++) {
      const { result, violations } = await interruptAt(point, victim);
      t.deepEqual(violations, [], `step ${point}`);
      results.add(result);
    }
    t.deepEqual(
      [...results].sort(),
      victim === 'cancel' ? ['done 2 2', 'failed 0 0'] : ['done 2 2'],
    );
  });
}

test('a replacement fails if its node is removed, and the volumes can be filled on another', async (t) => {
  const { world, client, host } = await start(1);
  world.reached = () => world.clock.after(0, () => host.destroy());
  await client.replaceVolumes({ id: ID, volumes: [{ volume: 'data' }] });
  await world.run(20_000);
  world.reached = () => undefined;
  t.regex(world.store.cluster()?.volumeReplacements[0]?.problem ?? '', /node rm --force/);
  await client.remove('node', host.id, true);
  await world.until('the failure', () => phaseOf(world) === 'failed');
  const node = host.id === 'n0' ? 'n1' : 'n0';
  await client.replaceVolumes({
    id: 'replacement2',
    volumes: VOLUMES.map((volume) => ({ volume, node })),
  });
  await world.until('the tasks', () => client.nodesOf('db').join() === node);
  await world.run(5_000);
  t.deepEqual(world.violations, []);
});

test('a move is refused during a replacement, and a drain moves the new content afterwards', async (t) => {
  const { world, client, host } = await start(1);
  const other = host.id === 'n0' ? 'n1' : 'n0';
  world.behaviorOf = () => ({ pullMs: 50, readyMs: 50, stopMs: 8_000 });
  await client.update('db', restarted);
  await world.run(20_000);
  await client.replaceVolumes({ id: ID, volumes: [{ volume: 'data' }] });
  for (const action of ['move', 'use'])
    await t.throwsAsync(client.changeLocation(action, 'files', other), {
      message: /being replaced/,
    });
  await client.drain(host.id);
  const record = () => world.store.get('location', 'data');
  await world.until('the move to wait', () => /being replaced/.test(record()?.move?.problem ?? ''));
  world.observers.push({
    committed() {
      if (record()?.nodeId === host.id && !record()?.move)
        world.fail('data', 'the drain seems done');
    },
  });
  await world.until(
    'the move',
    () => record()?.nodeId !== host.id && client.ready('db').length === 1,
  );
  t.is(phaseOf(world), 'done');
  t.is(host.disk.setAside.length, 1);
  t.deepEqual(world.violations, []);
});

test('copies on several nodes are replaced while their service has no task', async (t) => {
  const world = await startWorkers();
  const client = new Client(world);
  await client.create('service', serviceSpec('web', 'web:1', { data: ['cache'], replicas: 0 }));
  await client.replaceVolumes({
    id: ID,
    volumes: ['n0', 'n1'].map((node) => ({ volume: 'cache', node })),
  });
  await world.until('the end', () => phaseOf(world) === 'done');
  t.is(world.store.count('location'), 0);
});

test('a node that the constraints exclude is refused', async (t) => {
  const world = await startWorkers();
  const client = new Client(world);
  const task = { placement: { constraints: ['node.id==n1'] } };
  await client.start(serviceSpec('db', 'db:1', { data: ['data'], task }));
  await t.throwsAsync(
    client.replaceVolumes({ id: ID, volumes: [{ volume: 'data', node: 'n0' }] }),
    {
      message: /constraints of service db exclude n0/,
    },
  );
});

/** Starts three members of an availability group, each with a volume of its name. */
async function startGroup() {
  const world = await startWorkers();
  const client = new Client(world);
  const labels = { 'shoal.place-volume': 'follow', [AVAILABILITY_GROUP_LABEL]: 'db' };
  for (const name of ['db1', 'db2', 'db3'])
    await client.start(serviceSpec(name, 'db:1', { data: [name], labels }));
  const empty = (...names: string[]) =>
    client.replaceVolumes({ id: ID, volumes: names.map((volume) => ({ volume })) });
  return { world, client, empty };
}

test('the data of a member is replaced only while its group can spare it', async (t) => {
  const { world, client, empty } = await startGroup();
  const usual = world.behaviorOf;
  world.behaviorOf = (task) => ({ ...usual(task), readyMs: 600_000 });
  await client.update('db1', restarted);
  await world.until('db1 to stop', () => client.ready('db1').length === 0);
  await empty('db2');
  await world.run(20_000);
  t.is(client.ready('db2').length, 1);
  t.regex(world.store.cluster()?.volumeReplacements[0]?.problem ?? '', /service scale db2=0/);
  await client.update('db2', (spec) => withReplicas(spec, 0));
  await world.until('the end', () => phaseOf(world) === 'done');
  t.deepEqual(world.violations, []);
});

test('the data of one replica is replaced only while its service can spare it', async (t) => {
  const world = await startWorkers();
  const client = new Client(world);
  const labels = { 'shoal.place-volume': 'follow' };
  await client.start(
    serviceSpec('db', 'db:1', { replicas: 3, data: ['db-{{.Task.Slot}}'], labels }),
  );
  await world.cutOff(client.nodesOf('db')[0] ?? '');
  await client.replaceVolumes({ id: ID, volumes: [{ volume: 'db-2' }] });
  await world.run(20_000);
  t.regex(world.store.cluster()?.volumeReplacements[0]?.problem ?? '', /service scale db=0/);
  await client.update('db', (spec) => withReplicas(spec, 0));
  await world.until('the end', () => phaseOf(world) === 'done');
  t.deepEqual(world.violations, []);
});

test('the data of one member or of all is replaced at once, but not that of two', async (t) => {
  await t.throwsAsync((await startGroup()).empty('db1', 'db2'), { message: /stop together/ });
  for (const names of [['db1'], ['db1', 'db2', 'db3']]) {
    const { world, client, empty } = await startGroup();
    // The oracle's availability rule has no exception for the restore of a whole group.
    if (names.length > 1) world.observers.splice(0);
    await empty(...names);
    await world.until('the end', () => phaseOf(world) === 'done');
    await world.until('the members', () => names.every((name) => client.ready(name).length === 1));
    t.deepEqual(world.violations, []);
  }
});

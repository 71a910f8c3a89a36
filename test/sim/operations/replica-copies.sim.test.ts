// The rules for a volume that several replicas mount by one name, one scenario each. The oracle checks every write.
import test from 'ava';
import { listVolumeLocations } from '../../../manager/api/control/volumes/volume-locations.ts';
import { dataLeftBehind } from '../../../manager/problems/data.ts';
import { pendingDataRemedy } from '../../../manager/problems/lost-data.ts';
import { isNeededCopy, usesOfCopy } from '../../../manager/safety/needed-copies.ts';
import { removeAction, updateAction } from '../../../manager/store/tables.ts';
import { CopyState, type Service, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { LIFECYCLE_LABEL, POOL_HOST_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { withReplicas } from '../../../shared/model/service/replicas.ts';
import { bindVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { Client, STACK } from './client.ts';
import { PER_NODE, Site } from './scripts/site.ts';
import { restarted, serviceSpec, stackSpec } from './specs.ts';
import { World } from './world/world.ts';

const ONE_COPY = { 'shoal.place-copies': 'one' };
const PROJECT = { [LIFECYCLE_LABEL]: 'compose' };
const AUTOSCALED = {
  ...PER_NODE,
  'autoscale.min': '0',
  'autoscale.max': '4',
  'autoscale.http.url': 'http://queue.example.com',
  'autoscale.http.per-replica': '1',
  'autoscale.down.stabilize': '2s',
  'autoscale.cooldown-to-zero': '3s',
};

test('a drain moves the only copy of an autoscaled service, also while it sleeps', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: AUTOSCALED });
  await site.drainNode(first);
  const [second = ''] = site.nodes;
  t.not(second, first);
  t.deepEqual(site.copies, [second]);
  await site.load(0);
  await site.drainNode(second);
  await site.load(1);
  t.deepEqual(site.holdersOf('uploads'), site.nodes);
  t.deepEqual(site.problem, {});
});

test('a drain moves the only copy with all the replicas that use it', async (t) => {
  const site = await Site.open(2);
  await site.drain('n1');
  await site.startWeb({ replicas: 3 });
  await site.activate('n1');
  await site.drainNode('n0');
  t.deepEqual(site.nodes, ['n1', 'n1', 'n1']);
  t.deepEqual(site.holdersOf('uploads'), ['n1']);
});

test('a replica that returns to the source of a move does not mount the outdated copy', async (t) => {
  const site = await Site.open(2);
  const first = await site.startWeb({ labels: AUTOSCALED });
  await site.drainNode(first);
  await site.activate(first);
  await site.load(2);
  t.deepEqual(site.copies, ['n0', 'n1']);
  t.is(site.world.host(first).disk.setAside.length, 1);
});

test('a failover reports the copy that it leaves, and "volume use" returns to it', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: AUTOSCALED });
  site.world.host(first).die();
  await site.world.run(22_000);
  const [second = ''] = site.nodes;
  t.regex(site.problem.cause ?? '', new RegExp(`volume uploads, which is on ${first}`));
  site.world.host(first).repair();
  await site.world.run(5_000);
  await site.use(first);
  t.deepEqual(site.nodes, [first]);
  t.deepEqual(site.problem, {});
  t.deepEqual(site.copies, [first, second].sort());
  await site.load(0);
  await site.load(1);
  t.deepEqual(site.nodes, [first]);
});

test('a drain leaves one of several copies, and the remedy activates its node', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ replicas: 2 });
  await site.drainNode(first);
  t.is(site.nodes.length, 2);
  t.like(site.world.store.byKey('location', 'formerNode', first), [{ state: CopyState.LEFT }]);
  t.regex(site.problem.remedy ?? '', /"shoal node activate n\d" and "shoal volume use uploads/);
  await t.throwsAsync(site.use(first), { message: /accepts no tasks: run "shoal node activate/ });
  await site.activate(first);
  await site.use(first);
  t.true(site.nodes.includes(first));
  t.deepEqual(site.problem, {});
});

test('a left copy can be moved, and then be chosen', async (t) => {
  const site = await Site.open(4);
  const first = await site.startWeb({ replicas: 2 });
  await site.drainNode(first);
  const node = ['n0', 'n1', 'n2', 'n3'].find((id) => !site.holdersOf('uploads').includes(id)) ?? '';
  await site.call((control) =>
    control.changeVolumeLocation({ action: 'move', volume: 'uploads', node, fromNode: first }),
  );
  await site.world.run(15_000);
  t.true(site.holdersOf('uploads').includes(node));
  await site.use(node);
  t.true(site.nodes.includes(node));
});

test('the choice of another copy gives up the one on a drained node', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ replicas: 2 });
  await site.drainNode(first);
  t.true(isNeededCopy(site.world.store, 'uploads', first));
  await site.use(site.nodes[0] ?? '');
  t.false(isNeededCopy(site.world.store, 'uploads', first));
  t.deepEqual(usesOfCopy(site.world.store, 'uploads', first), []);
  t.deepEqual(site.problem, {});
});

test('the copy of a removed node does not keep a drain from moving the remaining one', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: AUTOSCALED });
  site.world.depart(site.world.host(first));
  await site.world.run(22_000);
  await site.remove('node', first, true);
  await site.world.run(3_000);
  const [second = ''] = site.nodes;
  t.regex(site.problem.remedy ?? '', /was removed/);
  t.deepEqual(listVolumeLocations(site.world.store, { volume: '', nodeId: first }), []);
  await site.drainNode(second);
  t.false(site.copies.includes(second));
});

test('the record of an idle copy ends with its node', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ replicas: 2 });
  const [, second = ''] = site.nodes;
  await site.update('web', (spec) => ({ ...spec, labels: AUTOSCALED }));
  await site.load(1);
  t.deepEqual(site.copies, [first, second].sort());
  site.world.depart(site.world.host(second));
  await site.world.run(22_000);
  await site.remove('node', second, true);
  await site.world.run(610_000);
  t.deepEqual(site.copies, [first]);
});

test("a provisioned host with a replica's copy is removed only by force", async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ replicas: 2 });
  await site.updateNode(first, { labels: { [POOL_HOST_LABEL]: 'shoal-a' } });
  site.world.depart(site.world.host(first));
  await site.world.run(22_000);
  await t.throwsAsync(site.remove('node', first), { message: /would delete its host/ });
  await site.remove('node', first, true);
});

test('a stack is deleted with the copies of all its replicas, and can be deployed again', async (t) => {
  const site = await Site.open();
  const volume = { labels: { [STACK_LABEL]: STACK } };
  const mounts = [{ type: 'volume', source: 'shop_files', target: '/data', volume }];
  const deploy = () =>
    site.deploy([stackSpec('web', 'web:1', { replicas: 3, task: { container: { mounts } } })]);
  const writes = () =>
    site.world.hosts.flatMap(({ disk }) => disk.volumes.get('shop_files')?.lastWrite ?? []);
  await deploy();
  await site.world.run(10_000);
  const lost = site.world.host(site.nodesOf('shop_web')[0] ?? '');
  lost.die();
  await site.world.run(30_000);
  site.world.ledger.write = () => undefined;
  const { fingerprint } = await site.callReleases((api) =>
    api.listData({ stack: STACK, detail: 'names' }),
  );
  await site.callReleases((api) => api.deleteData({ stack: STACK, fingerprint }));
  await site.world.run(30_000);
  t.is(writes().length, 1);
  await deploy();
  lost.repair();
  await site.world.run(60_000);
  t.is(site.ready('shop_web').length, 3);
  t.deepEqual(new Set(writes()), new Set([0]));
  t.deepEqual(dataLeftBehind(site.world.store, site.service('shop_web') as Service), {});
});

test('replicas that share one copy fail over together once it is replicated', async (t) => {
  const world = await World.start({ managers: 3, workers: 2 });
  const client = new Client(world);
  await client.deploy([
    stackSpec('web', 'web:1', { replicas: 3, labels: ONE_COPY, data: ['files'] }),
  ]);
  await world.run(10_000);
  const volumes = [{ volume: 'files', convertTo: 'replicated', labels: { [STACK_LABEL]: STACK } }];
  await client.replaceVolumes({ id: 'conversion', volumes });
  await world.run(60_000);
  const primary = () => world.store.byName('volume', 'files')?.replication?.primary ?? '';
  const first = primary();
  t.deepEqual(client.nodesOf('shop_web'), [first, first, first]);
  world.host(first).die();
  await world.run(60_000);
  t.not(primary(), first);
  t.deepEqual(client.nodesOf('shop_web'), [primary(), primary(), primary()]);
});

test('a copy that a burst has left empty does not count', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: AUTOSCALED });
  site.world.ledger.write = (host, task) => {
    if (task.slot === 1) site.write(host, task);
  };
  await site.load(3);
  t.is(site.copies.length, 3);
  await site.load(1);
  t.deepEqual(site.copies, [first]);
  await site.drainNode(first);
  t.deepEqual(site.holdersOf('uploads'), site.nodes);
});

test('a requested move takes one of several copies, and only its replica', async (t) => {
  const site = await Site.open();
  await site.startWeb({ replicas: 2 });
  const [fromNode = '', other = ''] = site.nodes;
  const node = ['n0', 'n1', 'n2'].find((id) => !site.nodes.includes(id)) ?? '';
  const kept = site.ready('web')[1]?.id;
  await site.call((control) =>
    control.changeVolumeLocation({ action: 'move', volume: 'uploads', node, fromNode }),
  );
  await site.world.run(15_000);
  t.deepEqual(site.nodes, [node, other]);
  t.is(site.ready('web')[1]?.id, kept);
  t.deepEqual(site.holdersOf('uploads'), [node, other].sort());
  t.deepEqual(site.problem, {});
});

test('replicas that share one copy run beside it, move with it and wait for it', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ labels: ONE_COPY, replicas: 3 });
  t.deepEqual(site.nodes, [first, first, first]);
  await site.drainNode(first);
  const [second = ''] = site.copies;
  t.deepEqual(site.nodes, [second, second, second]);
  site.world.host(second).die();
  await site.world.run(30_000);
  t.deepEqual(site.nodes, []);
  site.world.host(second).repair();
  await site.world.run(15_000);
  t.deepEqual(site.nodes, [second, second, second]);
  t.deepEqual(site.problem, {});
});

test('replicas that come to share one copy keep that of the first, and report the others', async (t) => {
  const site = await Site.open();
  const first = await site.startWeb({ replicas: 3 });
  await site.update('web', (spec) => ({ ...spec, labels: ONE_COPY }));
  await site.world.run(10_000);
  t.deepEqual(site.nodes, [first, first, first]);
  t.truthy(site.problem.cause);
  await site.use(first);
  t.deepEqual(site.problem, {});
});

for (const [kind, volume, severity] of [
  ['a volume', 'uploads', 'info'],
  ['a bind', bindVolumeName('app', './uploads'), 'warning'],
] as const) {
  test(`a scale-down reports the separate copy of ${kind} that it leaves`, async (t) => {
    const site = await Site.open();
    const listed = () =>
      [...site.world.store.all('alert')]
        .filter(({ kind }) => kind === 'copies-separate' || kind === 'data-left-behind')
        .map(({ kind, details }) => `${kind} ${details?.severity}`);
    for (const { disk } of site.world.hosts) disk.checksWrites = true;
    await site.startWeb({ replicas: 2, data: [volume] });
    await site.update('web', (spec) => ({ ...spec, labels: PROJECT }));
    await site.world.run(10_000);
    t.deepEqual(listed(), [`copies-separate ${severity}`]);
    await site.update('web', (spec) => withReplicas(spec, 1));
    await site.world.run(10_000);
    t.deepEqual(listed(), ['data-left-behind critical']);
    t.true(site.holdersOf(volume).every((id) => isNeededCopy(site.world.store, volume, id)));
    await site.changeLocation('use', volume, site.nodes[0] ?? '');
    await site.world.run(10_000);
    t.deepEqual([listed(), site.holdersOf(volume).length], [[], 2]);
  });
}

test('replicas that share a copy spread only with both a limit and per-node', async (t) => {
  const limited = ({ task, ...spec }: ServiceSpec) =>
    ServiceSpec.fromPartial({
      ...spec,
      task: { ...task, placement: { ...task?.placement, maxReplicasPerNode: 1 } },
    });
  const perNode = (spec: ServiceSpec) => ({ ...spec, labels: { ...PROJECT, ...PER_NODE } });
  for (const [first, second] of [
    [limited, perNode],
    [perNode, limited],
  ] as const) {
    const site = await Site.open();
    const home = await site.startWeb({ replicas: 2, labels: PROJECT });
    await site.update('web', first);
    await site.world.run(20_000);
    t.deepEqual([...new Set(site.nodes)], [home]);
    const remedies = site
      .tasks('web')
      .filter(({ nodeId }) => nodeId === '')
      .map((task) => pendingDataRemedy(site.world.store, site.service('web') as Service, task));
    if (first === limited)
      t.regex(remedies[0] ?? '', /above max_replicas_per_node wait.*"x-copies: per-node"/);
    await site.update('web', second);
    await site.world.run(30_000);
    t.deepEqual([new Set(site.nodes).size, site.nodes.includes(home), site.problem], [2, true, {}]);
  }
});

test('the copy of a former replica does not block the drain of a single one', async (t) => {
  const site = await Site.open(2);
  const first = await site.startWeb({ replicas: 2 });
  await site.update('web', (spec) => withReplicas(spec, 1));
  await site.world.run(5_000);
  await site.drainNode(first);
  t.deepEqual(site.copies, site.nodes);
  t.notDeepEqual(site.nodes, [first]);
});

test('a scale-down during an update keeps the first replica with its copy', async (t) => {
  const site = await Site.open();
  await site.startWeb({ replicas: 3 });
  const [first] = site.nodes;
  await site.update('web', restarted);
  await site.world.run(300);
  await site.update('web', (spec) => withReplicas(spec, 1));
  await site.world.run(10_000);
  t.like(site.ready('web'), [{ slot: 1 }]);
  t.deepEqual([site.nodes, site.problem], [[first], {}]);
});

test('a service that is created again ignores the copy of a replica that never started', async (t) => {
  const site = await Site.open(2);
  const { world } = site;
  const spec = (name: string, replicas: number) =>
    serviceSpec(name, 'web:1', { data: ['uploads'], replicas });
  const remove = async (name: string) => {
    await site.remove('service', site.service(name)?.id ?? '');
    await world.run(3_000);
  };
  const usual = world.behaviorOf;
  world.behaviorOf = (task) => ({ ...usual(task), pullMs: task.slot === 2 ? 60_000 : 400 });
  const [home] = await site.start(spec('web', 2), 1);
  t.is(site.copies.length, 2);
  await remove('web');
  t.deepEqual(await site.start(spec('site', 1)), [home]);
  await remove('site');
  t.deepEqual(await site.start(spec('web', 1)), [home]);
});

test('a service that is created again ignores the empty copy that its scale-down has left', async (t) => {
  const site = await Site.open(2, true);
  const { world } = site;
  const spec = (name: string, replicas: number) =>
    serviceSpec(name, 'web:1', { data: ['uploads'], replicas });
  const remove = async (name: string) => {
    await site.remove('service', site.service(name)?.id ?? '');
    await world.run(3_000);
  };
  const write = world.ledger.write.bind(world.ledger);
  world.ledger.write = (host, task) => (task.slot === 1 ? write(host, task) : undefined);
  await site.start(spec('web', 2));
  await site.update('web', (live) => ({ ...live, mode: spec('web', 1).mode }));
  await world.run(10_000);
  const home = site.nodesOf('web');
  await remove('web');
  t.deepEqual(await site.start(spec('site', 1)), home);
  await remove('site');
  t.deepEqual(await site.start(spec('web', 1)), home);
});

test('copies without records are recorded where they are, and nothing moves', async (t) => {
  const site = await Site.open();
  await site.start(serviceSpec('api', 'web:1', { replicas: 2, data: ['files'] }));
  await site.world.run(2_000);
  const running = site.ready('api').map(({ id }) => id);
  const { store } = site.world;
  const copies = [...store.all('location')].filter(({ volume }) => volume !== '');
  site.world.commit('restore', [
    ...copies.map(({ id }) => removeAction('location', id)),
    ...[...store.all('task')].map((one) =>
      updateAction('task', { ...one, localVolumes: undefined }),
    ),
  ]);
  site.world.changeLeader();
  await site.world.run(20_000);
  t.deepEqual(
    site.world.store
      .byKey('location', 'volume', 'files')
      .map(({ nodeId }) => nodeId)
      .sort(),
    site.holdersOf('files'),
  );
  t.deepEqual(
    site.ready('api').map(({ id }) => id),
    running,
  );
  t.deepEqual(site.world.firstPasses, []);
});

for (const node of ['n0', 'n1'])
  test(`a renamed service with its data on ${node} shares a new volume with replicas`, async (t) => {
    const site = await Site.open(2);
    site.world.ledger.write = () => undefined;
    const labels = { 'shoal.place-volume': 'follow' };
    const web = (shared: string) =>
      stackSpec('web', 'web:1', { data: [shared, 'media'], replicas: 2, labels });
    const db = (key: string, data: string[], constraints: string[] = []) =>
      stackSpec(key, 'db:1', { data, labels, task: { placement: { constraints } } });
    const deploy = async (...specs: ReturnType<typeof web>[]) => {
      await site.deploy(specs, { allowDestructive: true });
      await site.world.until('the release', () => !site.isReleasing);
    };
    await deploy(web('old'), db('db', ['rows'], [`node.hostname==${node}`]));
    await deploy(web('old'), db('db', ['rows', 'old']));
    await deploy(web('new'), db('store', ['rows', 'new']));
    t.deepEqual(site.nodesOf('shop_store'), [node]);
    t.is(site.ready('shop_web').length, 2);
  });

test('an update keeps all replicas running until the move that its new tasks need is allowed', async (t) => {
  const site = await Site.open();
  await site.startWeb({ replicas: 3, labels: PROJECT, data: ['uploads-{{.Task.Slot}}'] });
  t.is(new Set(site.nodes).size, 3);
  const data = ['uploads-{{.Task.Slot}}', '/srv/media'];
  const preStart = { steps: [{ image: 'migrate:1' }] };
  await site.update('web', () =>
    serviceSpec('web', 'web:1', { replicas: 3, labels: PROJECT, data, preStart }),
  );
  await site.world.run(60_000);
  t.is(site.ready('web').length, 3);
  const { message = '' } = site.service('web')?.updateStatus ?? {};
  t.regex(message, /waiting for a volume move: .*"shoal volume move" with --allow-downtime/);
  const [{ volume = '', move } = {}] = site.world.store.byKey('location', 'volume', 'uploads-2');
  await site.changeLocation('move', volume, move?.toNodeId, true);
  await site.world.until(
    'the update',
    () => site.service('web')?.updateStatus?.state === 'completed',
  );
  t.deepEqual(site.nodes, Array(3).fill(move?.toNodeId));
});

// Tests the gate for writing through the API, with the leader's loops running.
import test from 'ava';
import { type ServiceSpec, StoreObject, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { CheckDeploymentRequest } from '../../../shared/gen/shoal/v1/releases.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { STACK } from '../../sim/operations/client.ts';
import { StackFixture, spec } from '../../sim/operations/scripts/stack.ts';
import { type SpecOptions, serviceSpec } from '../../sim/operations/specs.ts';
import { CSI_DRIVER } from '../../sim/operations/world/storage.ts';

const COMPOSE = { 'stack.meaning': 'compose' };
const MARKED = { ...COMPOSE, 'stack.shared-mounts': '/data' };
const ROUTED = { ...COMPOSE, 'shoal.http.host': 'shop.example.com', 'shoal.http.port': '80' };
const STOPS_FIRST = /^shop_db: updates and rollbacks use stop-first instead of start-first/;
const OVERLAPS = /^shop_db: updates and rollbacks start first, so two tasks write to volume data/;

const volume = (more: object = {}) => ({
  type: 'volume',
  source: 'data',
  target: '/data',
  ...more,
});
const ofStack = (stack: string, more: object = {}) =>
  volume({ volume: { labels: { [STACK_LABEL]: stack } }, ...more });
const mounting = (mount: object, more: SpecOptions = {}): SpecOptions => ({
  ...more,
  task: { container: { mounts: [mount] } },
});

/** Starts a stack whose tasks stop slowly. `overlaps` reports whether a slot had two started tasks since the last call. */
async function start(stopMs = 1000) {
  const world = await StackFixture.start();
  const { behaviorOf } = world.cluster;
  world.cluster.behaviorOf = (task) => ({ ...behaviorOf(task), stopMs });
  let hasOverlapped = false;
  world.store.onCommit(() => {
    const started = [...world.store.all('task')]
      .filter(({ desiredState }) => desiredState >= TaskState.RUNNING)
      .filter(({ status }) => (status?.state ?? TaskState.NEW) <= TaskState.RUNNING);
    const slots = new Set(started.map(({ serviceId, slot }) => `${serviceId}/${slot}`));
    hasOverlapped ||= slots.size < started.length;
  });
  const overlaps = () => {
    const result = hasOverlapped;
    hasOverlapped = false;
    return result;
  };
  return { world, overlaps };
}

const IMAGE_VOLUME = volume({ volume: { labels: { 'stack.image-volume': 'true' } } });
const NFS = volume({ volume: { driverOptions: { type: 'nfs', device: ':/data' } } });

// biome-ignore format: a table
const UPDATES: readonly [title: string, labels: Record<string, string>, mount: object, overlaps: boolean, warning: RegExp][] = [
  ['a named volume', COMPOSE, volume(), false, STOPS_FIRST],
  ['a service with the Swarm meaning', { 'stack.meaning': 'swarm' }, volume(), false, STOPS_FIRST],
  ['a bind', COMPOSE, { type: 'bind', source: '/srv/data', target: '/data' }, false, STOPS_FIRST],
  ['a remote volume', COMPOSE, NFS, false, STOPS_FIRST],
  ['a mark for another mount', { ...COMPOSE, 'stack.shared-mounts': '/uploads' }, volume(), false, STOPS_FIRST],
  ["an image's volume with a mark and a route", { ...MARKED, ...ROUTED }, IMAGE_VOLUME, false, STOPS_FIRST],
  ['a marked volume', MARKED, volume(), true, /^$/],
  ['a route', ROUTED, volume(), true, OVERLAPS],
  ["a service of Docker's client", {}, volume(), true, OVERLAPS],
  ['a read-only volume', COMPOSE, volume({ readOnly: true }), true, /^$/],
  ['a socket', COMPOSE, { type: 'bind', source: '/run/app.sock', target: '/app.sock' }, true, /^$/],
];

for (const [title, labels, mount, isExpected, warning] of UPDATES) {
  test(`start-first with ${title} ${isExpected ? 'is honored' : 'stops first'}`, async (t) => {
    const { world, overlaps } = await start();
    await world.deploy([spec('db', 'db:1', mounting(mount, { labels }))]);
    const update = await world.deploy([spec('db', 'db:2', mounting(mount, { labels }))]);
    t.deepEqual([update.state, overlaps()], ['deployed', isExpected]);
    t.regex(update.warnings.join(), warning);
    await world.cluster.run(2000);
    overlaps();
    const rollback = await world.rollBack();
    t.deepEqual([rollback.state, overlaps()], ['deployed', isExpected]);
    t.regex(rollback.warnings.join(), warning);
    t.deepEqual(world.cluster.violations, []);
  });
}

for (const [title, labels, remedy] of [
  ["Docker's client", {}, /stack.shared-mounts=\/data/],
  ['a route', ROUTED, /x-shared/],
] as const) {
  test(`start-first with ${title} stops a database first`, async (t) => {
    const { world, overlaps } = await start();
    await world.deploy([spec('db', 'redis:7', mounting(volume(), { labels }))]);
    const update = await world.deploy([spec('db', 'redis:8', mounting(volume(), { labels }))]);
    t.deepEqual([update.state, overlaps()], ['deployed', false]);
    t.regex(update.warnings.join(), STOPS_FIRST);
    t.regex(update.warnings.join(), remedy);
  });
}

test('neither a deployment nor a rollback adds a server on the files of a database', async (t) => {
  const { world } = await start();
  const redis = (name: string, more: SpecOptions = {}) =>
    spec(name, 'redis:7', mounting(volume(), { labels: COMPOSE, ...more }));
  const refusal = { message: /database server on volume data/ };
  world.cluster.ledger.untracked.add('data');
  await t.throwsAsync(world.submit([redis('db', { replicas: 2 })]), refusal);
  await t.throwsAsync(world.submit([redis('db'), redis('copy')]), refusal);
  await world.deploy([redis('db', { replicas: 2, labels: MARKED })]);
  t.like(await world.deploy([redis('db', { replicas: 2 })]), { state: 'deployed' });
  await world.deploy([redis('db')]);
  await t.throwsAsync(world.submitRollback(), refusal);
  await t.throwsAsync(world.client.create('service', { ...redis('db'), name: 'other' }), refusal);
});

test("a database that Docker's client renames starts after the old server has exited", async (t) => {
  const { world } = await start(5000);
  const redis = (name: string) => serviceSpec(name, 'redis:7', mounting(volume()));
  const servers = () =>
    [...world.store.all('task')].filter(({ status }) => status?.state === TaskState.RUNNING);
  let most = 0;
  world.store.onCommit(() => {
    most = Math.max(most, servers().length);
  });
  await world.client.create('service', redis('old'));
  await world.cluster.run(2000);
  await world.client.remove('service', world.client.service('old')?.id ?? '');
  await world.client.create('service', redis('new'));
  await world.cluster.run(10_000);
  t.deepEqual([most, servers().map(({ serviceName }) => serviceName)], [1, ['new']]);
});

test('a mark does not change the default order', async (t) => {
  const { world, overlaps } = await start();
  const options = mounting(volume(), { labels: { ...MARKED, ...ROUTED }, update: { order: '' } });
  await world.deploy([spec('db', 'db:1', options)]);
  t.like(await world.deploy([spec('db', 'db:2', options)]), { state: 'deployed' });
  t.false(overlaps());
});

test('a drain starts the new writer of a remote volume after the old one has exited, however late', async (t) => {
  const { world, overlaps } = await start(200_000);
  world.cluster.ledger.untracked.add('data');
  await world.deploy([spec('db', 'db:1', mounting(NFS, { labels: COMPOSE }))]);
  const [old] = world.ready('db');
  await world.client.drain(old?.nodeId ?? '');
  await world.cluster.run(210_000);
  t.deepEqual(
    world.ready('db').map(({ nodeId }) => nodeId !== old?.nodeId),
    [true],
  );
  t.false(overlaps());
});

test('a service that is scaled to 0 and back starts after its old task has exited', async (t) => {
  const { world, overlaps } = await start(5000);
  const scaled = (replicas: number) => [
    spec('db', 'db:1', mounting(NFS, { labels: COMPOSE, replicas })),
  ];
  world.cluster.ledger.untracked.add('data');
  await world.deploy(scaled(1));
  await world.submit(scaled(0));
  await world.cluster.run(500);
  t.like(await world.deploy(scaled(1)), { state: 'deployed' });
  t.false(overlaps());
});

const prod = (mount: object): ServiceSpec =>
  serviceSpec(
    'prod_db',
    'db:1',
    mounting(mount, { labels: { [STACK_LABEL]: 'prod' }, replicas: 0 }),
  );
const SECOND_STACK = { message: /another stack writes to volume data.*--allow-shared-volumes/ };

test('a second stack writes a volume with the same name only with the flag, and then keeps it', async (t) => {
  const { world } = await start();
  await world.client.create('service', prod(ofStack('prod')));
  const own = (image: string) => spec('db', image, mounting(ofStack(STACK)));
  await t.throwsAsync(world.submit([own('db:1')]), SECOND_STACK);
  const changes = [{ action: 'create', name: 'shop_db', spec: own('db:1') }];
  const check = CheckDeploymentRequest.fromPartial({ stack: STACK, deployment: { changes } });
  const { refusals, warnings } = await world.api().check(check);
  t.regex(refusals.join(), SECOND_STACK.message);
  t.regex(warnings.join(), /shop_db: volume data belongs to another stack/);
  const allowed = await world.deploy([own('db:1')], { allowSharedVolumes: true });
  t.regex(allowed.warnings.join(), /shop_db: volume data belongs to another stack/);
  t.like(await world.deploy([own('db:2')]), { state: 'deployed' });

  await world.deploy([spec('db', 'db:3')]);
  await t.throwsAsync(world.submitRollback(), SECOND_STACK);
  t.truthy(await world.client.rollBack({ allowSharedVolumes: true }));
});

test("a deployment or a rollback writes another stack's CSI volume as its own only with the flag", async (t) => {
  const { world } = await start();
  const labels = { [STACK_LABEL]: 'prod' };
  const access = { scope: 'multi', sharing: 'all' };
  await world.client.create('volume', { name: 'data', driver: CSI_DRIVER, labels, access });
  const db = (image: string, readOnly = false) => [
    spec('db', image, mounting({ type: 'cluster', source: 'data', target: '/data', readOnly })),
  ];
  const own = { ownVolumes: ['data'], timeoutMs: 2000 };
  await t.throwsAsync(world.submit(db('db:1'), own), SECOND_STACK);
  await world.deploy(db('db:1'), { ...own, allowSharedVolumes: true });
  t.like(await world.deploy(db('db:2'), own), { number: 2 }, 'it writes the volume already');
  t.like(await world.deploy(db('db:3', true), own), { number: 3 }, 'it only reads the volume');
  await t.throwsAsync(world.submitRollback(1), SECOND_STACK);
  t.like(await world.deploy(db('db:4'), { timeoutMs: 2000 }), { number: 4 }, 'it is external');
  await world.deploy([spec('db', 'db:5')]);
  t.truthy(await world.submitRollback(4));
});

test('a second stack can read a volume, but needs the flag to start writing it', async (t) => {
  const { world } = await start();
  await world.client.create('service', prod(ofStack('prod')));
  const own = (readOnly: boolean) => [spec('db', 'db:1', mounting(ofStack(STACK, { readOnly })))];
  t.like(await world.deploy(own(true)), { state: 'deployed' });
  await t.throwsAsync(world.submit(own(false)), SECOND_STACK);
});

for (const [title, theirs, ours] of [
  ['declares it external', ofStack('prod'), volume()],
  ['is its only writer', ofStack('prod', { readOnly: true }), ofStack(STACK)],
  ['owns it', volume({ source: 'shop_data' }), ofStack(STACK, { source: 'shop_data' })],
] as const) {
  test(`a stack writes a volume that another stack mounts if it ${title}`, async (t) => {
    const { world } = await start();
    await world.client.create('service', prod(theirs));
    t.like(await world.deploy([spec('db', 'db:1', mounting(ours))]), { state: 'deployed' });
  });
}

test('the deployment that gives an external volume a second writer warns', async (t) => {
  const { world } = await start();
  await world.client.create('service', prod(ofStack('prod')));
  const warningsOf = async (image: string) =>
    (await world.deploy([spec('db', image, mounting(volume()))])).warnings.join();
  t.regex(await warningsOf('db:1'), /also writes to the external volume/);
  t.notRegex(await warningsOf('db:2'), /external/);
});

const bind = (source: string, more: object = {}) => ({
  type: 'bind',
  source,
  target: '/data',
  ...more,
});
const backedBy = (source: string, driverOptions: object, subpath = '') =>
  volume({ source, volume: { driverOptions, subpath, labels: { [STACK_LABEL]: source } } });
const bound = (source: string, device: string, o = 'bind') =>
  backedBy(source, { type: 'none', o, device });
const exported = (source: string, device: string, o = '') =>
  backedBy(source, { type: 'nfs', o, device });
const SECOND_PATH = { message: /another stack writes to .*x-shared.*--allow-shared-volumes/ };
const PGDATA = '/srv/app/pgdata';

// biome-ignore format: a table
const STORAGE: readonly [title: string, theirs: object, ours: object, isRefused: boolean][] = [
  ['the same host path', bind(PGDATA), bind(PGDATA), true],
  ['a parent', bind(PGDATA), bind('/srv/app'), true],
  ['a child', bind(PGDATA), bind(`${PGDATA}/base`), true],
  ['another spelling', bind(PGDATA), bind('/srv//staging/../app/./pgdata/'), true],
  ['a volume that binds the path', bind(PGDATA), bound('shop', `${PGDATA}/`, 'rw,rbind'), true],
  ['the path that a volume binds', bound('prod', PGDATA), bind(PGDATA), true],
  ['the same export', exported('prod', ':/pg', 'addr=nas,rw'), exported('shop', 'nas:/pg/'), true],
  ['the same disk', backedBy('prod', { type: 'ext4', device: '/dev/sdb' }), backedBy('shop', { type: 'ext4', device: '/dev/sdb' }), true],
  ['a sibling with the same prefix', bind(PGDATA), bind(`${PGDATA}-staging`), false],
  ['another subpath', bind(PGDATA), backedBy('shop', { type: 'none', o: 'bind', device: '/srv/app' }, 'staging'), false],
  ['the export of another server', exported('prod', ':/pg', 'addr=nas'), exported('shop', ':/pg', 'addr=nas2'), false],
  ['a path that it only reads', bind(PGDATA), bind(PGDATA, { readOnly: true }), false],
  ['a volume that binds the path read-only', bind(PGDATA), bound('shop', PGDATA, 'bind,ro'), false],
  ['a path that the other stack only reads', bind(PGDATA, { readOnly: true }), bind(PGDATA), false],
  ['a path below a system path', bind('/srv'), bind(PGDATA), false],
  ...['/srv/app.sock', '/var/run/postgresql', '/dev/dri', '/var/log', '/etc/localtime'].map(
    (path): [string, object, object, boolean] => [path, bind(path), bind(path), false],
  ),
];

for (const [title, theirs, ours, isRefused] of STORAGE) {
  test(`a second stack mounts ${title} ${isRefused ? 'only with' : 'without'} the flag`, async (t) => {
    const { world } = await start();
    await world.client.create('service', prod(theirs));
    const own = [spec('db', 'db:1', mounting(ours))];
    if (isRefused) await t.throwsAsync(world.submit(own), SECOND_PATH);
    t.like(await world.deploy(own, { allowSharedVolumes: isRefused }), { state: 'deployed' });
  });
}

test('a stack keeps a host path that it shares, and needs the flag for more of it and to return to it', async (t) => {
  const { world } = await start();
  const db = (path: string) => [spec('db', 'db:1', mounting(bind(path)))];
  await world.deploy(db(`${PGDATA}/logs`));
  await world.client.create('service', prod(bind(PGDATA)));
  t.like(await world.deploy([spec('db', 'db:2', mounting(bind(`${PGDATA}/logs`)))]), {
    state: 'deployed',
  });
  await t.throwsAsync(world.submit(db(PGDATA)), SECOND_PATH);
  await world.deploy([spec('db', 'db:3')]);
  await t.throwsAsync(world.submitRollback(), SECOND_PATH);
  t.truthy(await world.client.rollBack({ allowSharedVolumes: true }));
});

for (const [title, theirs, ours] of [
  ['host path', bind(PGDATA), bind(PGDATA)],
  ['volume', ofStack('prod'), ofStack(STACK)],
] as const) {
  test(`a second stack writes a ${title} that it marks as shared`, async (t) => {
    const { world } = await start();
    await world.client.create('service', prod(theirs));
    const own = spec('db', 'db:1', mounting(ours, { labels: MARKED }));
    t.like(await world.deploy([own]), { state: 'deployed' });
  });
}

test('stacks write the same host path on different nodes, until their constraints allow a common one', async (t) => {
  const { world } = await start();
  const [first, second] = world.store.all('node');
  const placed = (constraints: string[], labels = {}) => ({
    labels,
    task: { container: { mounts: [bind(PGDATA)] }, placement: { constraints } },
  });
  const theirs = placed([`node.id==${first?.id}`], { [STACK_LABEL]: 'prod' });
  await world.client.create('service', serviceSpec('prod_db', 'db:1', theirs));
  const db = (...constraints: string[]) => [spec('db', 'db:1', placed(constraints))];
  t.like(await world.deploy(db(`node.id==${second?.id}`)), { state: 'deployed' });
  await t.throwsAsync(world.submit(db()), SECOND_PATH);
  await t.throwsAsync(world.submit(db('node.labels.later==yes')), SECOND_PATH);
});

test("a service of Docker's client is created with warnings, which are not stored", async (t) => {
  const { world } = await start();
  await world.client.create('service', prod(ofStack('prod')));
  const value = { spec: spec('db', 'db:1', mounting(ofStack(STACK))) };
  const object = StoreObject.fromPartial({ kind: { $case: 'service', value } });
  const { kind } = await world.client.call((control) => control.create({ object }));
  const [order = '', foreign = ''] =
    (kind?.$case === 'service' && kind.value.warnings?.texts) || [];
  t.regex(`shop_db: ${order}`, OVERLAPS);
  t.regex(foreign, /^volume data belongs to another stack/);
  t.like(world.service('db'), { specVersion: 1, warnings: undefined });
});

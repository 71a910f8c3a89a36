import test from 'ava';
import { AuditLog } from '../../../../../manager/api/audit/audit-log.ts';
import { AuthorizedControl } from '../../../../../manager/api/control/authorized-control.ts';
import { createAction, removeAction } from '../../../../../manager/store/tables.ts';
import { type Caller, SOCKET_CALLER } from '../../../../../shared/access/caller.ts';
import {
  GetRequest,
  ListChunk,
  ListRequest,
  RemoveRequest,
  UpdateRequest,
  type VolumeAction,
} from '../../../../../shared/gen/shoal/v1/control.ts';
import { NodeState, Volume } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { clusterMounts } from '../../../../../shared/model/volume/cluster-mounts.ts';
import { controlFixture } from '../../../../support/control.ts';
import { memoryAudit } from '../../../../support/memory-audit.ts';
import { nodeFixture, storeObject } from '../../../../support/objects.ts';
import { provision, publishOn, storedVolume } from '../../../../support/volumes.ts';

const GIB = 2 ** 30;
const DENIED = { code: 'permission-denied' };
const REPLICATED = { driver: 'replicated', driverOptions: { size: '1G' } };
const shop: Caller = {
  ...SOCKET_CALLER,
  name: 'olga',
  role: 'operator',
  mayUseHosts: false,
  way: 'token',
  scope: [{ prefixes: ['shop_'], labels: ['team=shop'] }],
};

type Action = NonNullable<VolumeAction['kind']>;
const volume = (name: string, spec: object = {}) =>
  storeObject('volume', { spec: { name, driver: 'disk', requiredBytes: GIB, ...spec } });
const mounting = (mount: object, name = 'web') => ({
  name,
  task: { container: { image: 'web:1', mounts: [{ type: 'volume', target: '/d', ...mount }] } },
});
const acting = (id: string, kind: Action) =>
  UpdateRequest.fromPartial({ id, object: storeObject('volume', {}), volumeAction: { kind } });

async function setUp() {
  const the = await controlFixture({
    node: [
      nodeFixture({
        id: 'n1',
        description: { hostname: 'h1' },
        status: { state: NodeState.READY },
      }),
      nodeFixture({ id: 'n2', description: { hostname: 'h2' }, status: { state: NodeState.DOWN } }),
    ],
  });
  const audit = new AuditLog(memoryAudit(), the.clock, silentLog).by('h1');
  return {
    ...the,
    by: (caller: Caller) => new AuthorizedControl({ ...the, audit }, caller),
    act: (id: string, kind: Action) => the.control.update(acting(id, kind)),
    addReplicated: (name: string) => {
      const spec = { name, ...REPLICATED, requiredBytes: GIB };
      const replication = {
        copies: ['n1', 'n2'],
        current: ['n2'],
        formatted: true,
        secret: 'link-secret',
      };
      const stored = Volume.fromPartial({ id: `id-${name}`, spec, replication });
      return the.writer.write([createAction('volume', stored)]);
    },
  };
}

test('an invalid volume is rejected with its reason, and nothing is stored', async (t) => {
  const the = await setUp();
  const rows: readonly [object, RegExp][] = [
    [{ name: '' }, /requires a name/],
    [{ name: 'a/b' }, /invalid volume name/],
    [{ group: 'a:b' }, /invalid volume group name/],
    [{ driver: 'local' }, /local driver cannot/],
    [{ driver: 'a b' }, /invalid volume driver/],
    [{ availability: 'off' }, /one of active, pause, drain/],
    [{ access: { scope: 'many' } }, /one of single, multi/],
    [{ access: { sharing: 'some' } }, /one of none, readonly/],
    [{ requiredBytes: -1 }, /negative/],
    [{ limitBytes: 5 }, /exceeds the volume's limit/],
    [{ driverOptions: { a: 'x'.repeat(5000) } }, /must not exceed 4096/],
    [{ requisite: [{ segments: { zone: '' } }] }, /KEY=VALUE/],
    [{ secrets: [{ key: 'k', secret: 'none' }] }, /secret not found: none/],
    [{ secrets: [{ key: 'k' }, { key: 'k' }] }, /more than once/],
    [{ labels: { 'shoal.volume.watchdog': '1s' } }, /10s to 1h/],
    [{ labels: { 'shoal.backup': 'true' } }, /pause, live or off/],
    [{ driver: 'replicated', requiredBytes: 0 }, /requires a size/],
    [{ ...REPLICATED, driverOptions: { size: 'big' } }, /invalid volume size/],
    [{ ...REPLICATED, requiredBytes: 5 }, /differ/],
    [{ ...REPLICATED, driverOptions: { sise: '1G' } }, /no option "sise"/],
    [{ ...REPLICATED, driverOptions: { copies: '3' } }, /two copies/],
    [{ ...REPLICATED, access: { scope: 'multi' } }, /only one node/],
    [{ ...REPLICATED, access: { block: true } }, /--type mount/],
    [{ ...REPLICATED, access: { fsType: 'xfs' } }, /ext4/],
    [{ ...REPLICATED, source: { volume: 'a' } }, /from a snapshot/],
  ];
  for (const [spec, message] of rows) {
    await t.throwsAsync(the.create(volume('data', spec)), { code: 'invalid-argument', message });
  }
  t.is(the.store.count('volume'), 0);
});

test('the required topology of a replicated volume reaches its placement', async (t) => {
  const the = await setUp();
  const spec = { ...REPLICATED, requisite: [{ segments: { zone: 'a' } }] };
  await t.throwsAsync(the.create(volume('data', spec)), { message: /needs two nodes/ });
});

test('an update cannot set an invalid backup label', async (t) => {
  const the = await setUp();
  await the.create(volume('data'));
  const { spec, meta } = storedVolume(the, 'data');
  const object = storeObject('volume', { spec: { ...spec, labels: { 'shoal.backup': 'yes' } } });
  const request = UpdateRequest.fromPartial({ id: 'data', version: meta?.version ?? 0, object });
  await t.throwsAsync(the.control.update(request), { message: /live or off/ });
});

test('a team can include its volume in the backups', async (t) => {
  const the = await setUp();
  const labels = { 'shoal.backup': 'pause', 'shoal.volume.watchdog': '30s' };
  await the.by(shop).create({ object: volume('shop_data', { labels }) });
  t.deepEqual(storedVolume(the, 'shop_data').spec?.labels, labels);
});

test('a volume keeps its secrets by id, and they cannot be removed', async (t) => {
  const the = await setUp();
  const secret = await the.createFile('secret', 'key');
  await the.create(volume('data', { secrets: [{ key: 'k', secret: 'key' }] }));
  t.deepEqual(storedVolume(the, 'data').spec?.secrets, [{ key: 'k', secret }]);
  await t.throwsAsync(the.remove('secret', 'key'), { message: /following volume: data/ });
  await t.throwsAsync(the.create(volume('data')), { code: 'already-exists' });
});

test('responses omit the secret of the replication link', async (t) => {
  const the = await setUp();
  await the.addReplicated('data');
  t.notRegex(JSON.stringify(await the.list('volume')), /link-secret/);
});

test('a volume mount of a replicated volume becomes a cluster mount', async (t) => {
  const the = await setUp();
  await the.addReplicated('data');
  await the.createService(mounting({ source: 'data' }));
  const created = await the.service('web');
  t.is(clusterMounts(created.spec?.task).length, 1);
  // The mount does not fall back to a local volume when the cluster volume disappears.
  await the.writer.write([removeAction('volume', 'id-data')]);
  await the.updateService('web', created.meta?.version, mounting({ source: 'data' }));
  t.like(await the.service('web'), { spec: created.spec, specVersion: created.specVersion });
  await t.throwsAsync(the.create(volume('data')), { message: /web mounts data as a replicated/ });
});

test('a mount that could give a task the wrong volume is rejected', async (t) => {
  const the = await setUp();
  await the.addReplicated('data');
  await the.addReplicated('web-12');
  await the.create(volume('disk'));
  await the.create(volume('shared', { access: { sharing: 'readonly' } }));
  const rows: readonly [object, RegExp][] = [
    [{ source: 'none', volume: { driver: 'replicated' } }, /none does not exist/],
    [{ source: '', volume: { driver: 'replicated' } }, /name of a cluster volume/],
    [{ source: 'data', volume: { driver: 'local' } }, /is a replicated volume/],
    [{ source: 'disk' }, /type=cluster/],
    [{ source: '{{.Service.Name}}-{{ .Task.Slot }}' }, /cluster volume web-12/],
    [{ type: 'cluster', source: 'd-{{.Task.Slot}}' }, /invalid source/],
    [{ type: 'cluster', source: 'group:' }, /invalid source/],
    [{ type: 'cluster', source: 'shared' }, /add "readonly"/],
  ];
  for (const [mount, message] of rows) {
    await t.throwsAsync(the.createService(mounting(mount)), { message });
  }
  await t.notThrowsAsync(the.createService(mounting({ source: 'other-{{.Task.Slot}}' })));
});

test("a cluster volume cannot take the name of a service's local volume", async (t) => {
  const the = await setUp();
  await the.createService(mounting({ source: 'data' }));
  await the.createService(mounting({ source: 'part{{.Task.Slot}}' }, 'db'));
  await t.throwsAsync(the.create(volume('data')), { message: /local volume with that name: web/ });
  await t.throwsAsync(the.create(volume('part3')), { message: /local volume with that name: db/ });
  const version = async () => (await the.service('web')).meta?.version;
  await the.updateService('web', await version(), mounting({ source: 'other' }));
  await the.addReplicated('data');
  await t.throwsAsync(the.updateService('web', await version(), {}, { rollback: true }), {
    message: /cannot roll back/,
  });
});

test('a volume cannot be removed while a service, a node or a snapshot needs it', async (t) => {
  const the = await setUp();
  for (const name of ['a', 'b', 'c'])
    await the.create(volume(name, { group: name === 'c' ? '' : 'g' }));
  await the.createService(mounting({ type: 'cluster', source: 'group:g' }));
  await the.remove('volume', 'a');
  t.true(storedVolume(the, 'a').pendingDelete);
  await t.throwsAsync(the.create(volume('a')), { message: /still being removed/ });
  await t.throwsAsync(the.remove('volume', 'b'), { message: /in use by these services: web/ });
  await provision(the, 'c');
  await the.act('c', { $case: 'snapshot', value: 'monday' });
  await t.throwsAsync(the.remove('volume', 'c'), { message: /has snapshots: remove monday/ });
  await publishOn(the, 'c', 'n1');
  await t.throwsAsync(the.remove('volume', 'c'), { message: /in use on node h1/ });
  await t.throwsAsync(the.remove('volume', storedVolume(the, 'c').id.slice(0, 11), true), {
    code: 'not-found',
  });
  await the.remove('volume', 'c', true);
  t.deepEqual([the.store.byName('volume', 'c'), the.store.count('claim')], [undefined, 0]);
});

test('force removes a replicated volume only when it is unused, and deletes its copies first', async (t) => {
  const the = await setUp();
  await the.addReplicated('data');
  await the.createService(mounting({ source: 'data' }));
  await t.throwsAsync(the.remove('volume', 'data', true), { message: /in use/ });
  await the.remove('service', 'web');
  await the.remove('volume', 'data', true);
  t.true(storedVolume(the, 'data').pendingDelete);
  await the.remove('volume', 'data', true);
  t.is(the.store.count('volume'), 0);
});

test('a volume grows up to its limit, and never shrinks', async (t) => {
  const the = await setUp();
  await the.create(volume('data', { limitBytes: 4 * GIB }));
  const expand = (size: number) => the.act('data', { $case: 'expand', value: size * GIB });
  await t.throwsAsync(expand(2), { message: /not been created yet/ });
  await provision(the, 'data');
  await t.throwsAsync(expand(0.5), { message: /has 1GiB and cannot shrink/ });
  await t.throwsAsync(expand(5), { message: /limit/ });
  await expand(3);
  t.is(storedVolume(the, 'data').spec?.requiredBytes, 3 * GIB);
  await expand(1); // Cancels the expansion, which has not happened.
  const { meta, spec } = storedVolume(the, 'data');
  const changed = { spec: { ...spec, requiredBytes: 1 } };
  await t.throwsAsync(the.updateObject('volume', 'data', meta?.version ?? 0, changed), {
    message: /only the labels, the availability and the secrets/,
  });
});

test('a volume is created only from a ready snapshot, which is kept until then', async (t) => {
  const the = await setUp();
  await the.create(volume('data'));
  await provision(the, 'data');
  await the.act('data', { $case: 'snapshot', value: 's' });
  await t.throwsAsync(the.act('data', { $case: 'snapshot', value: 's' }), {
    code: 'already-exists',
  });
  const source = { volume: 'data', snapshot: 's', driverSnapshotId: 'chosen' };
  await t.throwsAsync(the.create(volume('copy', { source })), { message: /not ready/ });
  await provision(the, 'data');
  await t.throwsAsync(the.create(volume('copy', { source, driver: 'x' })), {
    message: /same driver/,
  });
  await t.throwsAsync(the.create(volume('copy', { source, requiredBytes: 1 })), {
    message: /smaller/,
  });
  await the.create(volume('copy', { source }));
  t.is(storedVolume(the, 'copy').spec?.source?.driverSnapshotId, 'snap-1');
  const removeSnapshot = () => the.act('data', { $case: 'removeSnapshot', value: 's' });
  await t.throwsAsync(removeSnapshot(), { message: /copy is still being created/ });
  await provision(the, 'copy');
  await removeSnapshot();
  t.true(storedVolume(the, 'data').snapshots[0]?.pendingDelete);
});

test('a volume is detached only from a node that is not running', async (t) => {
  const the = await setUp();
  const id = await the.create(volume('data'));
  const detach = (node: string) => the.act('data', { $case: 'detach', value: node });
  await t.throwsAsync(detach('h2'), { message: /not attached to node h2/ });
  for (const node of ['n1', 'n2']) await publishOn(the, 'data', node);
  await t.throwsAsync(detach('h1'), { message: /h1 is running/ });
  await detach('h2');
  const requested = ['n1', 'n2'].map((n) => the.store.get('claim', `${id}/${n}`)?.detachRequested);
  t.deepEqual(requested, [false, true]);
});

test('a node with a CSI volume is removed only by force, and only when it is not running', async (t) => {
  const the = await setUp();
  const id = await the.create(volume('data'));
  for (const node of ['n1', 'n2']) await publishOn(the, 'data', node);
  await t.throwsAsync(the.remove('node', 'n1', true), { message: /n1 is running .* volume data/ });
  await t.throwsAsync(the.remove('node', 'n2'), { message: /might still write to volume data/ });
  await the.remove('node', 'n2', true);
  const requested = ['n1', 'n2'].map((n) => the.store.get('claim', `${id}/${n}`)?.detachRequested);
  t.deepEqual(requested, [false, true]);
});

test('a copy is promoted only after the possible loss is accepted', async (t) => {
  const the = await setUp();
  await the.addReplicated('data');
  const unconfirmed = the.act('data', {
    $case: 'promote',
    value: { node: 'h1', acceptsLoss: false },
  });
  await t.throwsAsync(unconfirmed, { message: /discards every write that only h2 has/ });
  await the.act('data', { $case: 'promote', value: { node: 'h1', acceptsLoss: true } });
  t.like(storedVolume(the, 'data').replication, { primary: 'n1', current: ['n1'] });
});

test("a team cannot see, mount, change or copy another team's volume", async (t) => {
  const the = await setUp();
  await the.createFile('secret', 'blog_key');
  await the.create(volume('blog_data', { group: 'shop_mixed' }));
  await provision(the, 'blog_data');
  await the.act('blog_data', { $case: 'snapshot', value: 's' });
  await provision(the, 'blog_data');
  await publishOn(the, 'blog_data', 'n1');
  await the.createService(mounting({ type: 'cluster', source: 'group:waiting' }, 'blog_a'));
  await the.createService(mounting({ type: 'cluster', source: 'later' }, 'blog_b'));
  const team = the.by(shop);
  const mount = (fields: object) => storeObject('service', { spec: mounting(fields, 'shop_web') });
  for (const object of [
    mount({ type: 'cluster', source: 'blog_data' }),
    mount({ type: 'cluster', source: 'group:shop_mixed' }),
    mount({ type: 'cluster', source: 'group:empty' }),
    mount({ source: 'blog_data', volume: { driver: 'replicated', labels: { team: 'shop' } } }),
    volume('blog_new'),
    volume('later', { labels: { team: 'shop' } }),
    volume('shop_a', { group: 'shop_mixed' }),
    volume('shop_a', { group: 'waiting' }),
    volume('shop_a', { secrets: [{ key: 'k', secret: 'blog_key' }] }),
    volume('shop_a', { source: { volume: 'blog_data', snapshot: 's' } }),
    volume('shop_a', { driverOptions: { share: '/blog' } }),
    volume('shop_a', { access: { mountFlags: ['bind'] } }),
  ]) {
    await t.throwsAsync(team.create({ object }), DENIED, JSON.stringify(object));
  }
  const byName = { kind: 'volume', id: 'blog_data' };
  await t.throwsAsync(team.get(GetRequest.fromPartial(byName)), DENIED);
  await t.throwsAsync(team.remove(RemoveRequest.fromPartial(byName)), DENIED);
  for (const kind of [
    { $case: 'snapshot', value: 'x' },
    { $case: 'removeSnapshot', value: 's' },
    { $case: 'expand', value: 2 * GIB },
  ] as const) {
    await t.throwsAsync(team.update(acting('blog_data', kind)), DENIED);
  }
  for (const kind of ['volume', 'claim']) {
    const chunks = await team.listChunks(ListRequest.fromPartial({ kind }));
    t.deepEqual(
      [...chunks].flatMap((chunk) => ListChunk.decode(chunk).objects),
      [],
    );
  }
});

test('a team manages its own volumes, except for the commands that can lose data', async (t) => {
  const the = await setUp();
  const team = the.by(shop);
  await team.create({ object: volume('data', { labels: { team: 'shop' }, group: 'g' }) });
  await the.addReplicated('shop_db');
  await provision(the, 'data');
  await team.update(acting('data', { $case: 'expand', value: 2 * GIB }));
  const mounts = [
    { type: 'cluster', source: 'data' },
    { type: 'cluster', source: 'group:g' },
    { source: 'shop_db', volume: REPLICATED },
  ];
  for (const [index, mount] of mounts.entries()) {
    await team.create({
      object: storeObject('service', { spec: mounting(mount, `shop_${index}`) }),
    });
  }
  const forced = RemoveRequest.fromPartial({ kind: 'volume', id: 'data', force: true });
  await t.throwsAsync(team.remove(forced), DENIED);
  await t.throwsAsync(team.update(acting('data', { $case: 'detach', value: 'h2' })), DENIED);
  await t.throwsAsync(
    team.update(acting('shop_db', { $case: 'promote', value: { node: 'h1', acceptsLoss: true } })),
    DENIED,
  );
});

test('only administrators deploy, update or remove a CSI driver', async (t) => {
  const the = await setUp();
  const operator = the.by({ ...shop, scope: [], mayUseHosts: true });
  const spec = {
    name: 'driver',
    labels: { 'shoal.csi.id': 'disk', 'shoal.csi.type': 'controller' },
    task: { container: { image: 'driver:1' } },
  };
  await t.throwsAsync(operator.create({ object: storeObject('service', { spec }) }), DENIED);
  await the.createService(spec);
  const version = (await the.service('driver')).meta?.version ?? 0;
  for (const change of [{ task: { container: { image: 'other:1' } } }, { labels: {} }]) {
    const object = storeObject('service', { spec: { ...spec, ...change } });
    const request = UpdateRequest.fromPartial({ id: 'driver', version, object });
    await t.throwsAsync(operator.update(request), DENIED);
  }
  const removal = RemoveRequest.fromPartial({ kind: 'service', id: 'driver' });
  await t.throwsAsync(operator.remove(removal), DENIED);
});

const byId = (id: string) => ({ labels: { 'shoal.volume.existing-id': id } });
const byName = (name: string) => ({ labels: { 'shoal.volume.existing-name': name } });

test('the names of new volumes and snapshots in the storage system start with a letter', async (t) => {
  const the = await setUp();
  t.regex(await the.create(volume('1')), /^v[0-9a-z]{24}$/);
  await provision(the, '1');
  await the.act('1', { $case: 'snapshot', value: '2' });
  t.regex(storedVolume(the, '1').snapshots[0]?.id ?? '', /^v[0-9a-z]{24}$/);
});

test('an existing volume is attached only once, and only with the permission to use hosts', async (t) => {
  const the = await setUp();
  const driverOptions = { server: 'nas' };
  await the.create(volume('share', { ...byId('nas#a'), driverOptions }));
  t.like(storedVolume(the, 'share').info, { volumeId: 'nas#a', context: driverOptions });
  await the.create(volume('old', byName('swarm')));
  const id = await the.create(volume('plain'));
  for (const [spec, message] of [
    [byId('nas#a'), /already attached as share/],
    [{ ...byName('swarm'), driver: 'disk:latest' }, /already attached as old/],
    [byName(id), /already attached as plain/],
    [byId(' '), /requires a value/],
    [{ labels: { 'shoal.volume.existing_id': 'a' } }, /did you mean shoal.volume.existing-id\?/],
    [{ labels: { ...byId('a').labels, ...byName('a').labels } }, /only one of the labels/],
    [{ ...byId('a'), source: { volume: 'plain' } }, /from a snapshot/],
    [{ ...byId('a'), ...REPLICATED }, /cannot attach an existing volume/],
  ] as const) {
    await t.throwsAsync(the.create(volume('other', spec)), { message });
  }
  for (const spec of [byId('a'), byName('a')])
    await t.throwsAsync(the.by(shop).create({ object: volume('shop_data', spec) }), DENIED);
  const { meta, spec } = storedVolume(the, 'share');
  await t.throwsAsync(
    the.updateObject('volume', 'share', meta?.version ?? 0, { spec: { ...spec, labels: {} } }),
    { message: /only when the volume is created/ },
  );
});

test("a team can replace a volume's secret only with a secret in its scope", async (t) => {
  const the = await setUp();
  const secret = await the.createFile('secret', 'shop_new');
  for (const name of ['shop_old', 'other']) await the.createFile('secret', name);
  await the.create(volume('shop_data', { secrets: [{ key: 'k', secret: 'shop_old' }] }));
  const { meta, spec } = storedVolume(the, 'shop_data');
  const use = (name: string) => {
    const object = storeObject('volume', {
      spec: { ...spec, secrets: [{ key: 'k', secret: name }] },
    });
    const version = meta?.version ?? 0;
    return the.by(shop).update(UpdateRequest.fromPartial({ id: 'shop_data', version, object }));
  };
  await t.throwsAsync(use('other'), DENIED);
  await use('shop_new');
  t.deepEqual(storedVolume(the, 'shop_data').spec?.secrets, [{ key: 'k', secret }]);
  await t.notThrowsAsync(the.remove('secret', 'shop_old'));
});

// Opens the stored data of every release through the migrations, and compares it with what that release reported.
import { createHash } from 'node:crypto';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { serviceJson } from '../agent/api/engine/json/service.ts';
import { readBackup } from '../agent/cluster/node/backup.ts';
import { NodeStore } from '../agent/cluster/node/io/node-store.ts';
import { assignmentFile } from '../agent/cluster/task/io/assignment-file.ts';
import { KeptLogs } from '../agent/containers/task-logs/io/kept-logs.ts';
import { taskLogOf } from '../agent/containers/task-logs/record.ts';
import { PluginMountRecords } from '../agent/containers/volume/io/plugin-mount-records.ts';
import { definitionFile } from '../agent/network/bridge/io/definition-file.ts';
import { openBackup } from '../cli/backup/io/backup-file.ts';
import { findSecret } from '../manager/api/access/credentials.ts';
import { systemSecrets } from '../manager/api/access/io/secrets.ts';
import { parseSink } from '../manager/integrations/events/settings.ts';
import { tsigKeyOf } from '../manager/model/routes/dns-credentials.ts';
import { secretData, textData } from '../manager/model/secret-data.ts';
import { openLog } from '../manager/raft/io/open-log.ts';
import { decodeDirectory } from '../manager/raft/node/members.ts';
import { migrationEntry } from '../manager/store/migration.ts';
import { Store } from '../manager/store/store.ts';
import { TABLE_NAMES, toStoreObject } from '../manager/store/tables.ts';
import { backupPassphrase } from '../shared/backups/backup-target.ts';
import { s3Keys } from '../shared/backups/s3-keys.ts';
import type { ServiceSpecJson } from '../shared/docker/api/service-spec.ts';
import { DnsSettings } from '../shared/gen/shoal/v1/dns.ts';
import { Service, StoreObject } from '../shared/gen/shoal/v1/objects.ts';
import { systemClock } from '../shared/io/system.ts';
import { silentLog } from '../shared/log.ts';
import { CURRENT_FORMAT } from '../shared/migrations/format.ts';
import { MIGRATIONS } from '../shared/migrations/list.ts';
import { migrateObjects } from '../shared/migrations/objects.ts';
import { parseHtpasswd } from '../shared/model/http/htpasswd.ts';
import { meaningOfSpec } from '../shared/project/compose/meaning.ts';
import { taskReason } from '../shared/reasons/read.ts';
import { decodeText } from '../shared/text/decode.ts';
import { SHOAL_VERSION } from '../shared/version.ts';
import { partialFake } from './support/partial-fake.ts';
import { differences } from './support/released/differences.ts';
import { type Commit, Fixture, type Json, RELEASES } from './support/released/fixture.ts';
import { RecordedHost, readLog } from './support/released/host.ts';
import { TABLES } from './support/released/tables.ts';

/**
 * Digests of the stores in each format from 2. Managers replay a migration's entry from their logs, so once a release has the
 * migration, another result would let replicas diverge.
 */
const DIGESTS: Readonly<Record<Commit, readonly string[]>> = {
  faa161a: ['206f9a4736f5e785', '9cfb85445559b2b7'],
  b03e9246: ['bd0ec94aa0e9c4cd', '3b0e35ddbba8ebe0'],
  '2ad154a9': ['c9951a6e4d1ffc98', '4ae698d0864778dd'],
  '16ae15a1': ['b1c444f72ffffba9', '4fe7f6bf74d86cab'],
  '7149fa48': ['7b56dfe20afef36a', 'bf29aad4bc35401f'],
  b0dae96c: ['3807269fb1c18bee', '0cc68c97eb890f46'],
  a48e61f88: ['cc92aee72c1655ae', 'cc373b7be039d4a9'],
  '6edf94598': ['96de4a3c2f962b06', '27d34e71c97b824c'],
};

/** The fields of an inspection that depend on the host, or whose defaults the first releases did not show. */
const NOT_IN_CONTAINER_RECORD =
  /\/(Pid|\w+Path|Runtime|CgroupnsMode|Isolation|MaskedPaths|ReadonlyPaths|MemorySwap|Mode):|\/NetworkSettings\//;

/** Replays the manager's snapshot and log, as a manager does at its start. */
function loadStore(fixture: Fixture, store = new Store()): Store {
  const log = openLog(fixture.path('h1/manager/raft'));
  try {
    const { snapshot, entries } = log.load();
    const [directory, ...chunks] = log.readSnapshot()?.body ?? [];
    decodeDirectory(directory ?? new Uint8Array());
    store.restore(snapshot?.index ?? 0, chunks);
    for (const { index, type, data } of entries)
      if (type === 'normal' && data.length > 0 && index > store.index) store.apply(index, data);
    return store;
  } finally {
    log.close();
  }
}

async function restoreBackup(path: string, passphrase: string): Promise<Store> {
  const file = await openBackup(path);
  try {
    const { header, chunks } = await readBackup(file.messages([passphrase], () => undefined));
    const store = new Store();
    store.restore(header.index, chunks);
    return store;
  } finally {
    await file.close();
  }
}

function committed(store: Store, format = CURRENT_FORMAT): Store {
  store.apply(store.index + 1, migrationEntry(format));
  return store;
}

function objectsOf(store: Store): StoreObject[] {
  return TABLE_NAMES.flatMap((table) =>
    [...store.all(table)]
      .sort((a, b) => (a.id < b.id ? -1 : 1))
      .map((object) => toStoreObject(table, object)),
  );
}

const encoded = (objects: readonly StoreObject[]): string[] =>
  objects.map((object) => Buffer.from(StoreObject.encode(object).finish()).toString('base64'));

/** Checks that both sides have the same objects, and that no value differs unless its path matches `ignored`. */
function checkSame(
  t: ExecutionContext,
  subject: string,
  [released, current]: readonly [Json, Json],
  ignored?: RegExp,
): void {
  t.deepEqual(Object.keys(current).sort(), Object.keys(released).sort(), subject);
  const found = differences(released, current, subject);
  t.deepEqual(
    found.filter((line) => !ignored?.test(line)),
    [],
  );
}

for (const { commit, version } of RELEASES) {
  test(`the store of ${commit} has every object that the release reported`, (t) => {
    const fixture = new Fixture(t, commit);
    const store = committed(loadStore(fixture));
    t.like(fixture.response('/version'), { Platform: { Name: `Shoal ${version}` } });
    t.is(store.format, CURRENT_FORMAT);
    for (const table of TABLE_NAMES) {
      const { since, compare, computed } = TABLES[table];
      const isSupported = since !== 'unreleased' && fixture.isSince(since);
      if (!isSupported) continue;
      t.not([...store.all(table)].length, 0, `the fixture has no ${table}`);
      checkSame(t, table, compare(fixture, store), computed);
    }
  });

  test(`the objects of ${commit} have today's shapes`, (t) => {
    const fixture = new Fixture(t, commit);
    const store = committed(loadStore(fixture));
    const service = (name: string) => store.byName('service', name) ?? Service.create();
    const tasksOf = (name: string) => [...store.tasksOfService(service(name).id)];
    t.deepEqual(
      ['crashes', 'rejected', 'pending']
        .flatMap(tasksOf)
        .map(({ status }) => taskReason(status)?.code),
      ['exited', 'bind-missing', 'no-suitable-node'],
    );
    t.like(serviceJson(service('paused')), { UpdateStatus: { Reason: { Code: 'update-failed' } } });
    for (const { details } of store.all('alert')) t.truthy(details);
    const meanings = [...store.all('service')].map((one) =>
      meaningOfSpec(serviceJson(one).Spec as ServiceSpecJson),
    );
    if (['0.3.0', '0.7.0'].includes(version)) t.true(meanings.includes('compose-0.3'));
  });

  test(`the log and the backup of ${commit} migrate to the same state, once`, async (t) => {
    const fixture = new Fixture(t, commit);
    const store = loadStore(fixture);
    const presented = objectsOf(store);
    const expected = encoded(presented);
    t.deepEqual(encoded(objectsOf(committed(store))), expected);
    const conversions = MIGRATIONS.map(({ format, store }) => ({
      format,
      store: { conversions: store.conversions },
    }));
    t.deepEqual(encoded(migrateObjects(conversions, presented)), expected);
    const stepwise = committed(loadStore(fixture), 2);
    const reopened = new Store();
    reopened.restore(stepwise.index, stepwise.snapshot());
    t.deepEqual(encoded(objectsOf(reopened)), expected);
    t.deepEqual(encoded(objectsOf(committed(reopened))), expected);
    const restarted = new Store();
    restarted.restore(store.index, [...store.snapshot()]);
    t.deepEqual(encoded(objectsOf(restarted)), expected);
    const restored = await restoreBackup(fixture.path('cluster.backup'), 'correct horse');
    t.deepEqual(encoded(objectsOf(committed(restored))), expected);
  });

  test(`the migrations of ${commit} have not changed`, (t) => {
    const digests = MIGRATIONS.map(({ format }, at) => {
      const store = new Store({ migrations: MIGRATIONS.slice(0, at + 1) });
      const objects = objectsOf(committed(loadStore(new Fixture(t, commit), store), format));
      return createHash('sha256').update(encoded(objects).join()).digest('hex').slice(0, 16);
    });
    t.deepEqual(digests, DIGESTS[commit]);
  });

  test(`the secrets and credentials of ${commit} keep their meaning`, async (t) => {
    const fixture = new Fixture(t, commit);
    const store = committed(loadStore(fixture));
    const raw = (name: string) => Buffer.from(store.byName('secret', name)?.spec?.data ?? []);
    const data = (name: string) => secretData(store, name) ?? new Uint8Array();
    t.is(raw('key').toString(), 'opens sesame');
    t.is(raw('binary').toString('hex'), 'ff00e901');
    if (!fixture.isSince('b03e9246')) return;

    t.is(raw('backup-key').toString('latin1'), 'contraseña única\r\n');
    const passphrase = backupPassphrase(data('backup-key'));
    const scheduled = await restoreBackup(fixture.path('scheduled.backup'), passphrase);
    t.is(scheduled.cluster()?.id, store.cluster()?.id);
    const profile = store.cluster()?.spec?.backupSchedule?.credentialsProfile;
    t.like(s3Keys(data('s3-keys'), profile), { id: fixture.text('s3-key-id'), secret: 'one' });
    t.is(decodeText(data('hook-key')), 'clé du crochet');
    t.like(parseSink(textData(store.byName('config', 'hook'))), { target: { kind: 'webhook' } });

    const deps = { store, clock: systemClock, secrets: systemSecrets() };
    t.is(findSecret(deps, 'token', fixture.text('token').trim())?.name, 'deploy');
    // A check takes a third of a second, and the releases after the first have the same hash function.
    const { passwordHash = '' } = store.byName('user', 'ann') ?? {};
    if (commit === 'b03e9246')
      t.true(await deps.secrets.isPassword('a long password', passwordHash));
    t.regex(passwordHash, /^scrypt\$/);
    if (fixture.isSince('2ad154a9'))
      t.deepEqual(Object.keys(parseHtpasswd(data('htpasswd'))), ['ann']);
    if (fixture.isSince('b0dae96c'))
      t.is(tsigKeyOf(store, DnsSettings.create({ secret: 'dns-key' })).name, 'shoal');
  });

  for (const name of ['h1', 'h2'] as const) {
    test(`the host ${name} of ${commit} has everything that the release reported`, async (t) => {
      const fixture = new Fixture(t, commit);
      const host = new RecordedHost(fixture, name);
      await host.migrate();
      t.is(fixture.text(name, 'format'), `${CURRENT_FORMAT}\n`);
      checkSame(t, 'container', host.compareContainers(), NOT_IN_CONTAINER_RECORD);
      checkSame(t, 'volume', await host.compareVolumes(), /\/Mountpoint:/);

      const { record, identity } = (await new NodeStore(host.stateDir).load()) ?? {};
      const node = fixture.list('/nodes').find(({ ID }) => ID === record?.nodeId);
      t.like(node, { Description: { Hostname: name } });
      t.truthy(identity);

      const tasks = fixture.list('/tasks').filter(({ NodeID }) => NodeID === node?.ID);
      const running = tasks.filter(({ Status }) => (Status as Json).State === 'running');
      const { changes = [] } =
        (await assignmentFile(join(host.stateDir, 'tasks/assignments.bin')).load()) ?? {};
      const assigned = changes.flatMap(({ item }) =>
        item?.item?.$case === 'task' ? [item.item.value.id] : [],
      );
      const logged = host.containers().map((container) => taskLogOf(container)?.taskId);
      t.not(running.length, 0);
      for (const ID of running.map((task) => String(task.ID)))
        t.true(assigned.includes(ID) && logged.includes(ID), `task ${ID}`);

      // A start after a power cut repeats the migration.
      const migrated = host.contents();
      rmSync(join(host.stateDir, 'format'));
      await host.migrate();
      t.deepEqual(host.contents(), migrated);
    });
  }

  test(`the volumes, logs and networks of ${commit} keep their data`, async (t) => {
    const fixture = new Fixture(t, commit);
    const host = new RecordedHost(fixture, 'h1');
    const volumeData = () => [...host.contents()].filter(([path]) => path.includes('/_data/'));
    const before = volumeData();
    await host.migrate();
    t.deepEqual(volumeData(), before);
    t.regex(fixture.text('h1/volumes/rows/_data/rows'), /^(row\n)+$/);
    t.is(fixture.text('h1/volumes/blog_files/_data/order'), 'order\n');
    const named = (prefix: string) =>
      host.containers().find(({ config }) => config.name.startsWith(prefix));
    const logOf = (prefix: string) =>
      readLog(join(host.stateDir, 'containers/containers', named(prefix)?.config.id ?? '', 'logs'));
    t.regex(await logOf('crashes.'), / stderr F broken\n$/);
    const stackTask = named('blog_app.');
    t.is(stackTask && taskLogOf(stackTask)?.stack, 'blog');
    if (!fixture.isSince('b03e9246')) return;

    t.is(fixture.text('h1/volumes/notes/_data/note'), 'kept\n');
    t.regex(await logOf('exited'), / stdout F bye\n$/);
    t.like(named('created')?.config.mounts, [{ name: 'notes', subpath: 'dir' }]);
    const mount = await new PluginMountRecords(join(host.runDir, 'plugin-volumes')).get('plugged');
    t.is(mount?.driver, 'external');
    t.regex(mount?.id ?? '', fixture.isSince('16ae15a1') ? /^\w{64}$/ : /^shoald-plugged$/);
    const { Id } = fixture.list('/networks').find(({ Name }) => Name === 'private') ?? {};
    const networks = await definitionFile(join(host.stateDir, 'networks.json'), silentLog).load();
    t.like(networks, [{ id: Id, name: 'private', labels: { tier: 'local' } }]);
    if (!fixture.isSince('7149fa48')) return;

    const kept = new KeptLogs(
      partialFake({ directory: join(host.stateDir, 'containers/task-logs'), log: silentLog }),
    );
    const removed = (await kept.list()).find(({ serviceName }) => serviceName === 'removed');
    t.regex(await readLog(kept.directoryOf(removed?.containerId ?? '')), / F last words\n$/);
  });
}

test('every release in the changelog has a fixture', (t) => {
  const changelog = readFileSync(join(import.meta.dirname, '../CHANGELOG.md'), 'utf8');
  const recorded = new Set<string>(RELEASES.map(({ version }) => version));
  // A release is recorded after its commit, so the current version can still lack a fixture.
  const missing = [...changelog.matchAll(/^## (\d\S+)/gm)]
    .map(([, version = '']) => version)
    .filter((version) => version !== SHOAL_VERSION && !recorded.has(version));
  t.deepEqual(missing, []);
});

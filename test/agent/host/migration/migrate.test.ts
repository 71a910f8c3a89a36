import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { assignmentFile } from '../../../../agent/cluster/task/io/assignment-file.ts';
import { decodeConfig } from '../../../../agent/containers/runtime/record.ts';
import { LocalVolumes } from '../../../../agent/containers/volume/io/local-volumes.ts';
import { kernelMounter } from '../../../../agent/containers/volume/io/mounter.ts';
import { PluginMountRecords } from '../../../../agent/containers/volume/io/plugin-mount-records.ts';
import {
  checkHostFormat,
  migrateHost,
  recordFormatIfNew,
} from '../../../../agent/host/migration/io/migrate.ts';
import type { ContainerRecords, ReplaceFile } from '../../../../agent/host/migration/types.ts';
import { Assignments } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { SERVICE_NAME_LABEL, STACK_LABEL, TASK_ID_LABEL } from '../../../../shared/labels/names.ts';
import { silentLog } from '../../../../shared/log.ts';
import { withConvertedObjects } from '../../../../shared/migrations/assigned-objects.ts';
import { CURRENT_FORMAT, NewerFormatError } from '../../../../shared/migrations/format.ts';
import { FORMAT_2 } from '../../../../shared/migrations/format-2/migration.ts';
import type { Conversion } from '../../../../shared/migrations/types.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

type Files = Record<string, string | Uint8Array>;

const VOLUME = {
  name: 'old',
  driver: 'local',
  labels: { a: 'b' },
  createdAtMs: 1,
  anonymous: false,
};
const MOUNT = { type: 'volume', name: 'v', target: '/x', readOnly: false, driver: 'local' };
const ASSIGNMENTS = Assignments.fromPartial({
  complete: true,
  revision: 7,
  changes: [{ key: 'host/a', item: { item: { $case: 'host', value: { hostname: 'h1' } } } }],
});

const oldTask = (id: string, stack: string) =>
  JSON.stringify({
    id,
    labels: { [TASK_ID_LABEL]: id, [SERVICE_NAME_LABEL]: 'shop_web', [STACK_LABEL]: stack },
    mounts: [
      { ...MOUNT, source: '/s/v/_data/a/b' },
      { ...MOUNT, source: '/s/v/_data' },
    ],
  });

/** `containerd/` stands for containerd's database. */
const OLD: Files = {
  'state/volumes/old/volume.json': JSON.stringify(VOLUME),
  'state/tasks/assignments.bin': Assignments.encode(ASSIGNMENTS).finish(),
  'run/plugin-volumes/data': 'disks',
  'containerd/own': oldTask('own', 'shop'),
  'containerd/foreign': oldTask('foreign', 'bank'),
};
const CURRENT: Files = {
  'state/volumes/new/volume.json': JSON.stringify({ ...VOLUME, name: 'new', options: {} }),
  'state/volumes/new/_data/volume.json': JSON.stringify(VOLUME),
  'run/plugin-volumes/new': JSON.stringify({ driver: 'disks', id: '1' }),
  'containerd/new': JSON.stringify(containerConfig('true')),
};
const DAMAGED: Files = {
  'state/volumes/empty/volume.json': '',
  'state/volumes/torn/volume.json': '{"name":"torn"',
  'state/volumes/directory/volume.json/file': '',
  'state/volumes/stray-file': '',
  'run/plugin-volumes/torn': '{"driver"',
  'containerd/torn': '{"id":',
};

function host(t: ExecutionContext, files: Files) {
  const root = fs.mkdtempSync(join(tmpdir(), 'shoal-migration-'));
  t.teardown(() => fs.rmSync(root, { recursive: true }));
  const at = (...names: string[]) => join(root, ...names);
  for (const name of ['state', 'containerd']) fs.mkdirSync(at(name));
  for (const [name, content] of Object.entries(files)) {
    fs.mkdirSync(dirname(at(name)), { recursive: true });
    fs.writeFileSync(at(name), content);
  }
  const directories = { stateDir: at('state'), runDir: at('run') };
  const migrate = (replace: ReplaceFile = replaceFile) => {
    const containers: ContainerRecords = {
      async *list() {
        for (const id of fs.readdirSync(at('containerd')))
          yield [id, fs.readFileSync(at('containerd', id))];
      },
      replace: (id, config) => replace(at('containerd', id), config),
    };
    return migrateHost(directories, containers, silentLog, replace);
  };
  const contents = (): Record<string, string> =>
    Object.fromEntries(
      fs
        .readdirSync(root, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map(({ parentPath, name }) => join(parentPath, name))
        .map((path) => [relative(root, path), fs.readFileSync(path, 'latin1')]),
    );
  return { at, directories, migrate, contents };
}

const FORMAT = { 'state/format': `${CURRENT_FORMAT}\n` };
const diskFull: ReplaceFile = () => Promise.reject(new Error('ENOSPC: no space left on device'));

test('the readers open the migrated records', async (t) => {
  const { at, migrate } = host(t, OLD);
  await migrate();
  const deps = {
    mounter: kernelMounter(at('mounts')),
    clock: systemClock,
    random: new SeededRandom(1),
  };
  const volumes = new LocalVolumes(at('state/volumes'), deps);
  t.deepEqual(await volumes.listRecorded(), [
    { ...VOLUME, options: {}, mountpoint: at('state/volumes/old/_data') },
  ]);
  const mounts = new PluginMountRecords(at('run/plugin-volumes'));
  t.deepEqual(await mounts.names(), ['data']);
  t.deepEqual(await mounts.get('data'), { driver: 'disks', id: 'shoald-data' });
  t.deepEqual(await assignmentFile(at('state/tasks/assignments.bin')).load(), ASSIGNMENTS);
  const config = (id: string) => decodeConfig(fs.readFileSync(at('containerd', id)));
  t.like(config('own'), {
    logDriver: 'json-file',
    serviceLabels: { [STACK_LABEL]: 'shop' },
    mounts: [{ subpath: 'a/b' }, { subpath: undefined }],
  });
  t.deepEqual(config('foreign')?.serviceLabels, {}, "the service's name must confirm the stack");
});

test('the old content of the state directory is kept, and that of the assignments until their next save', async (t) => {
  const { at, migrate, contents } = host(t, OLD);
  const before = contents();
  await migrate();
  const copy = 'state/tasks/assignments.bin.format-1';
  t.like(contents(), {
    [copy]: before['state/tasks/assignments.bin'],
    'state/volumes/old/volume.json.format-1': before['state/volumes/old/volume.json'],
    'state/containers/containers/own/config.json.format-1': before['containerd/own'],
  });
  t.is(fs.statSync(at(copy)).mode & 0o777, 0o600);
  await assignmentFile(at('state/tasks/assignments.bin')).save(ASSIGNMENTS);
  t.deepEqual(fs.readdirSync(at('state/tasks')), ['assignments.bin']);
});

test('current and damaged records are not changed', async (t) => {
  for (const assignments of ['', '\xff\xff', 'saved']) {
    const name = 'state/tasks/assignments.bin';
    const { at, migrate, contents } = host(t, { ...CURRENT, ...DAMAGED, [name]: assignments });
    if (assignments === 'saved') await assignmentFile(at(name)).save(ASSIGNMENTS);
    const before = contents();
    await migrate();
    t.deepEqual(contents(), { ...before, ...FORMAT });
  }
});

test('power cuts before and after any write lead to the result of an uninterrupted migration', async (t) => {
  const files = { ...OLD, ...CURRENT, ...DAMAGED };
  const whole = host(t, files);
  let writes = 0;
  await whole.migrate((path, content) => {
    writes += 1;
    return replaceFile(path, content);
  });
  t.is(writes, 10);
  // `replaceFile` is atomic and durable, so a cut leaves the results of the first `kept` writes.
  for (let kept = 0; kept < writes; kept++) {
    const { migrate, contents } = host(t, files);
    let count = 0;
    const cut: ReplaceFile = (path, content) =>
      count++ < kept ? replaceFile(path, content) : Promise.reject(new Error('power cut'));
    await t.throwsAsync(migrate(cut), { message: /cannot migrate .*power cut.*continues/ });
    t.false('state/format' in contents());
    await migrate();
    t.deepEqual(contents(), whole.contents(), `after ${kept} writes`);
  }
  await t.notThrowsAsync(whole.migrate(() => Promise.reject(new Error('a further write'))));
});

test('a full disk stops the start only if a record must be converted', async (t) => {
  await t.notThrowsAsync(host(t, CURRENT).migrate(diskFull));
  await t.throwsAsync(host(t, OLD).migrate(diskFull), { message: /no space left/ });
});

test('only a new state directory starts at the current format', async (t) => {
  const [fresh, used] = [host(t, { 'state/lock': '' }), host(t, OLD)];
  await t.notThrowsAsync(checkHostFormat({ stateDir: fresh.at('none'), runDir: fresh.at('run') }));
  for (const { directories } of [fresh, used])
    await recordFormatIfNew(directories.stateDir, silentLog);
  t.like(fresh.contents(), FORMAT);
  t.false('state/format' in used.contents());
});

test('a newer or unreadable format is refused, and nothing is changed', async (t) => {
  for (const [format, expectation] of [
    [`${CURRENT_FORMAT + 1}\n`, { instanceOf: NewerFormatError, message: /^the state directory / }],
    ['two', { message: /format is damaged .*delete the file, unless a later version/ }],
  ] as const) {
    const { directories, migrate, contents } = host(t, { ...OLD, 'state/format': format });
    const before = contents();
    await t.throwsAsync(checkHostFormat(directories), expectation);
    await t.throwsAsync(migrate(), expectation);
    t.deepEqual(contents(), before);
  }
});

test("the objects in assignments go through the store's conversions", (t) => {
  const task: Conversion<'task'> = {
    table: 'task',
    convert: (object) => (object.slot === 0 ? { ...object, slot: 1 } : object),
  };
  const volume: Conversion<'volume'> = {
    table: 'volume',
    convert: (object) => (object.id === '' ? { ...object, id: 'v' } : object),
  };
  const migration = { ...FORMAT_2, store: { conversions: [task, volume] } };
  const withObjects = (slot: number, id: string) =>
    Assignments.fromPartial({
      changes: [
        { key: 'task/t', item: { item: { $case: 'task', value: { slot } }, draining: true } },
        { key: 'volume/v/n', item: { item: { $case: 'volume', value: { volume: { id } } } } },
        { key: 'task/removed' },
        ...ASSIGNMENTS.changes,
      ],
    });
  const converted = withConvertedObjects(withObjects(0, ''), migration);
  t.deepEqual(converted, withObjects(1, 'v'));
  t.is(withConvertedObjects(converted, migration), converted);
});

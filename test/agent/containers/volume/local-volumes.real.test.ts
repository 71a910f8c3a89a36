import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { LocalVolumes } from '../../../../agent/containers/volume/io/local-volumes.ts';
import { kernelMounter } from '../../../../agent/containers/volume/io/mounter.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { damagedVersions } from '../../../support/damaged-files.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

async function volumesIn(t: ExecutionContext) {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-volumes-'));
  const mounter = kernelMounter(join(folder, 'mounts'));
  const open = () =>
    new LocalVolumes(folder, { mounter, clock: systemClock, random: new SeededRandom(1) });
  t.teardown(async () => {
    // Unmount before removing anything, because a failed test may have left a host directory mounted.
    for (const { mountpoint } of await open().list()) await mounter.unmount(mountpoint);
    await rm(folder, { recursive: true, force: true });
  });
  return { folder, open, volumes: open() };
}

test('ensure() creates a volume once for concurrent callers', async (t) => {
  const { volumes } = await volumesIn(t);
  const made = await Promise.all(
    ['1', '2', '3'].map((owner) => volumes.ensure('data', { labels: { owner } })),
  );
  t.is(new Set(made.map(({ createdAtMs }) => createdAtMs)).size, 1);
  t.deepEqual(made[2]?.labels, { owner: '1' });
  t.is((await volumes.list()).length, 1);
});

test('a volume and its files survive a restart', async (t) => {
  const { volumes, open } = await volumesIn(t);
  const made = await volumes.ensure('data', { labels: { a: 'b' } });
  await writeFile(join(made.mountpoint, 'file'), '12345');
  t.deepEqual(await open().get('data'), made);
  t.is(await open().sizeBytes('data'), 5);
});

test('an empty name creates a new anonymous volume each time', async (t) => {
  const { volumes } = await volumesIn(t);
  const [a, b] = [await volumes.ensure(''), await volumes.ensure('')];
  t.true(a.anonymous);
  t.regex(a.name, /^[0-9a-f]{64}$/);
  t.not(a.name, b.name);
});

test('a volume in use cannot be removed, and removing an unused one deletes its files', async (t) => {
  const { volumes } = await volumesIn(t);
  const { mountpoint } = await volumes.ensure('data');
  await writeFile(join(mountpoint, 'file'), 'x');
  const inUse = await t.throwsAsync(volumes.remove('data', { force: true, users: ['c1'] }));
  t.true(isShoalError(inUse, 'failed-precondition'));
  t.is(inUse.message, 'remove data: volume is in use - [c1]');
  await volumes.remove('data', { force: false, users: [] });
  t.deepEqual(await volumes.list(), []);
  const gone = await t.throwsAsync(volumes.remove('data', { force: false, users: [] }));
  t.true(isShoalError(gone, 'not-found'));
  await t.notThrowsAsync(volumes.remove('data', { force: true, users: [] }));
});

test('volume names that escape the directory and unknown drivers are rejected', async (t) => {
  const { volumes } = await volumesIn(t);
  for (const name of ['..', '../x', 'a/b', '.hidden', 'x'.repeat(300), 'a\0b']) {
    const error = await t.throwsAsync(volumes.ensure(name), undefined, name);
    t.true(isShoalError(error, 'invalid-argument'));
    await t.throwsAsync(volumes.get(name));
    await t.throwsAsync(volumes.remove(name, { force: true, users: [] }));
  }
  const error = await t.throwsAsync(volumes.ensure('x', { driver: 'nfs' }));
  t.true(isShoalError(error, 'not-found'));
  t.is(error.message, 'plugin "nfs" not found');
});

test('a partially created or removed directory is not a volume, and its name can be reused', async (t) => {
  const { volumes, folder } = await volumesIn(t);
  await mkdir(join(folder, 'half', '_data'), { recursive: true });
  await writeFile(join(folder, 'half', 'volume.json.new'), '{');
  await writeFile(join(folder, 'stray-file'), '');
  t.deepEqual(await volumes.list(), []);
  await volumes.ensure('half');
  t.is((await volumes.get('half')).name, 'half');
});

test('removeAnonymous() keeps named volumes', async (t) => {
  const { volumes } = await volumesIn(t);
  const [named, anonymous] = [await volumes.ensure('data'), await volumes.ensure('')];
  await volumes.removeAnonymous([named.name, anonymous.name, 'gone']);
  t.deepEqual(
    (await volumes.list()).map(({ name }) => name),
    ['data'],
  );
});

test("tmpfs and bind volumes are mounted on demand, and removal keeps the host's files", async (t) => {
  const { volumes, open, folder } = await volumesIn(t);
  const device = await mkdtemp(join(tmpdir(), 'shoal device-'));
  t.teardown(() => rm(device, { recursive: true, force: true }));
  await writeFile(join(device, 'precious'), 'x');
  const bind = await volumes.ensure('bind', { options: { type: 'none', device, o: 'bind' } });
  const options = { type: 'tmpfs', device: 'tmpfs', o: 'size=1m' };
  const { mountpoint } = await volumes.ensure('memory', { options });
  t.deepEqual(await volumes.mounted(), []);
  for (const name of ['bind', 'memory', 'bind']) await volumes.mount(name);
  t.is(await readFile(join(bind.mountpoint, 'precious'), 'utf8'), 'x');
  await writeFile(join(mountpoint, 'lost'), 'x');
  // A restarted daemon finds the existing mounts.
  const later = open();
  t.deepEqual((await later.mounted()).toSorted(), ['bind', 'memory']);
  t.is(await later.sizeBytes('bind'), 0);
  // Simulate a duplicate mount from a `mount` process that outlived its daemon.
  await kernelMounter(join(folder, 'm')).mount({ ...options, options: '' }, mountpoint);
  await later.unmount('memory');
  t.deepEqual(await readdir(mountpoint), []);
  await later.remove('bind', { force: false, users: [] });
  t.deepEqual(await readdir(device), ['precious']);
  t.false((await readdir(folder)).includes('bind'));
});

test("a volume's options never change, and a request without options finds the existing volume", async (t) => {
  const { volumes } = await volumesIn(t);
  const options = { type: 'tmpfs', device: 'tmpfs', o: 'size=1m' };
  await volumes.ensure('data', { options });
  t.deepEqual((await volumes.ensure('data')).options, options);
  t.deepEqual((await volumes.ensure('data', { options: { ...options } })).options, options);
  await volumes.ensure('plain');
  for (const name of ['data', 'plain']) {
    const other = { ...options, o: 'size=2m' };
    const error = await t.throwsAsync(volumes.ensure(name, { options: other }));
    t.true(isShoalError(error, 'already-exists'));
    t.regex(
      error.message,
      /already has volume '\w+' with different options: volume name must be unique/,
    );
  }
});

test('the error for a missing device names the device and the reason', async (t) => {
  const { volumes } = await volumesIn(t);
  const options = { type: 'none', device: '/not/here', o: 'bind' };
  await volumes.ensure('data', { options });
  const error = await t.throwsAsync(volumes.mount('data'));
  t.regex(error.message, /failed to mount local volume: mount \/not\/here:.*does not exist$/);
  t.deepEqual(await volumes.mounted(), []);
});

test('a damaged record affects only its own volume, which can be removed', async (t) => {
  const { folder, volumes } = await volumesIn(t);
  const good = await volumes.ensure('good');
  const record = join(folder, 'bad', 'volume.json');
  for (const content of damagedVersions(
    await readFile(join(folder, 'good', 'volume.json'), 'utf8'),
  )) {
    await volumes.ensure('bad');
    await writeFile(record, content);
    const error = await t.throwsAsync(volumes.get('bad'), { message: /docker volume rm bad/ });
    t.true(error.message.startsWith(`${record} is damaged`));
    await t.throwsAsync(volumes.mount('bad'), { message: error.message });
    t.like(await volumes.list(), [{ name: 'bad', damage: error.message }, good]);
    t.deepEqual(volumes.warnings, [error.message]);
    await volumes.removeAnonymous(['bad']);
    await volumes.remove('bad', { force: false, users: [] });
    t.deepEqual(await volumes.list(), [good]);
  }
});

test('a volume keeps its files when its damaged record is deleted and it is created again', async (t) => {
  const { folder, volumes } = await volumesIn(t);
  const { mountpoint } = await volumes.ensure('data');
  await writeFile(join(mountpoint, 'file'), 'kept');
  await rm(join(folder, 'data', 'volume.json'));
  await volumes.ensure('data');
  t.deepEqual(await readdir(mountpoint), ['file']);
});

test('removing a damaged volume does not delete the files of its mounted device', async (t) => {
  const { folder, volumes } = await volumesIn(t);
  const device = join(folder, 'device');
  await mkdir(device);
  await writeFile(join(device, 'file'), 'kept');
  await volumes.ensure('bound', { options: { type: 'none', o: 'bind', device } });
  await volumes.mount('bound');
  await writeFile(join(folder, 'bound', 'volume.json'), '');
  await volumes.remove('bound', { force: true, users: [] });
  t.deepEqual([await readdir(device), await volumes.list()], [['file'], []]);
});

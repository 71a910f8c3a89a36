import fs from 'node:fs';
import { dirname, join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { Container } from '../../../../agent/containers/runtime/types.ts';
import { seedVolume } from '../../../../agent/containers/shipped/io/seeded-volume.ts';
import type { UnwrittenVolumes } from '../../../../agent/containers/volume/io/unwritten-volumes.ts';
import { EVENT_DELAY_MS } from '../../../../agent/containers/volume/io/volume-check.ts';
import type { Volume } from '../../../../agent/containers/volume/types.ts';
import { type Clock, sleep } from '../../../../shared/clock.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { ANONYMOUS_VOLUME_LABEL, IMAGE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { bindVolumeName } from '../../../../shared/model/volume/derived-volumes.ts';
import { unmergedName } from '../../../../shared/model/volume/volume-name.ts';
import type { ShippedEntry } from '../../../../shared/shipped/archive.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { type VolumeNode, volumeNode } from '../../../support/volume-nodes.ts';

/** Files by path. A path that ends in a slash is a directory, and the empty path is the source itself. */
type Files = Readonly<Record<string, string>>;

const DIRECTORY = { '/': '', 'a.conf': 'one' };
const OF_IMAGE = { labels: { [IMAGE_VOLUME_LABEL]: 'true' } };
const anonymous = (slot: number) => `app_anon-db-data-0a1b2c3d-${slot}`;

async function bind({ volumes }: VolumeNode, source: string, files: Files, version = '1') {
  const volume = await volumes.ensure(bindVolumeName('app', source));
  const owner = { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0, mode: 0o750 };
  const entries = Object.entries(files).map(
    ([path, text]): ShippedEntry => ({
      ...owner,
      path: path.replace(/\/$/, ''),
      type: path.endsWith('/') ? 'directory' : 'file',
      data: Buffer.from(text),
    }),
  );
  const seed = { version, subpath: 'content', read: async () => entries };
  await seedVolume(volume.mountpoint, seed);
  return { volume, content: join(volume.mountpoint, 'content') };
}

function containerOf(
  name: string,
  status: 'running' | 'exited',
  { subpath = 'content', target = '/app', image = 'box:1', startedAtMs = 0 } = {},
): Container {
  const mount = { name, subpath, target, source: '', driver: 'local', readOnly: false };
  const config = containerConfig('', { image, mounts: [{ type: 'volume', ...mount }] });
  return { config, state: { status, startedAtMs } as Container['state'] };
}

function write(directory: string, path: string, text = 'text'): void {
  fs.mkdirSync(dirname(join(directory, path)), { recursive: true });
  fs.writeFileSync(join(directory, path), text);
}

/** Watches the volumes until the test ends. Returns a function that waits for a report with the given names. */
function follow(t: ExecutionContext, volumes: UnwrittenVolumes) {
  const stop = new AbortController();
  let changed = Promise.withResolvers<void>();
  const following = volumes.follow(() => changed.resolve(), stop.signal);
  const close = () => {
    stop.abort();
    return following;
  };
  t.teardown(close);
  const names = (list: readonly { name: string }[]) => list.map(({ name }) => name).join();
  const reaches = async (unwritten: readonly Volume[], written: readonly Volume[] = []) => {
    const isReached = ({ report }: UnwrittenVolumes) =>
      names(report.unwritten) === names(unwritten) && names(report.written) === names(written);
    while (!isReached(volumes)) {
      changed = Promise.withResolvers();
      await changed.promise;
    }
    t.pass();
  };
  return { reaches, close };
}

test('a bind is data from the start if its source, or a source inside it, has no content', async (t) => {
  const node = await volumeNode(t);
  const isUnwritten = async (source: string, files: Files) =>
    node.unwritten.isUnwritten((await bind(node, source, files)).volume);
  t.true(await isUnwritten('./file', { '': 'text' }));
  t.true(await isUnwritten('./directory', { ...DIRECTORY, 'db/': '' }));
  t.false(await isUnwritten('./empty-file', { '': '' }));
  t.false(await isUnwritten('./empty', { '/': '' }));
  t.false(await isUnwritten('./placeholder', { '/': '', '.gitkeep': '' }));
  node.containers.push(
    containerOf(bindVolumeName('app', './outer'), 'running', { subpath: 'content/db' }),
  );
  t.false(await isUnwritten('./outer', { ...DIRECTORY, 'db/': '' }));
  t.false(await node.unwritten.isUnwritten(await node.volumes.ensure('named')));
});

test('a bind is data once a task has changed it, even if the change is undone', async (t) => {
  // The clock is ahead of the files, so that their fingerprints are remembered.
  const node = await volumeNode(t, { clock: new ManualClock(Date.now() + 60_000) });
  const changes: readonly ((content: string) => void)[] = [
    (content) => fs.writeFileSync(join(content, 'a.conf'), 'other'),
    (content) => fs.writeFileSync(join(content, 'new'), ''),
    (content) => fs.rmSync(join(content, 'a.conf')),
  ];
  for (const [index, change] of changes.entries()) {
    const { volume, content } = await bind(node, `./${index}`, DIRECTORY);
    fs.chmodSync(join(content, 'a.conf'), 0o600);
    t.true(await node.unwritten.isUnwritten(volume));
    change(content);
    t.false(await node.unwritten.isUnwritten(volume));
    fs.rmSync(join(content, 'new'), { force: true });
    fs.writeFileSync(join(content, 'a.conf'), 'one');
    t.false(await node.unwritten.isUnwritten(volume));
  }
});

test('the report has the volumes with their copies, and omits outdated and unnamed ones', async (t) => {
  const node = await volumeNode(t);
  const { volume, content } = await bind(node, './a.conf', { '': 'text' });
  await node.volumes.mark(volume, { copyId: 'c1' });
  await node.volumes.mark((await bind(node, './moved', DIRECTORY)).volume, { movedTo: 'h2' });
  const ofImage = await node.volumes.ensure(anonymous(1), OF_IMAGE);
  const listed = await node.volumes.ensure(anonymous(2), {
    labels: { [ANONYMOUS_VOLUME_LABEL]: '' },
  });
  // A deployment has named this one, so it is data from its start.
  await node.volumes.ensure(anonymous(3));
  const unnamed = await node.volumes.ensure('');
  node.containers.push(containerOf(unnamed.name, 'running', { subpath: '' }));
  const { reaches } = follow(t, node.unwritten);
  await reaches([ofImage, listed, volume]);
  t.deepEqual(node.unwritten.report.unwritten.slice(1), [
    { name: listed.name, copyId: '', isDirectory: true },
    { name: volume.name, copyId: 'c1', isDirectory: false },
  ]);
  const noticed = new Promise<Volume>((resolve) => node.unwritten.onWritten(resolve));
  write(unnamed.mountpoint, 'rows');
  t.is((await noticed).name, unnamed.name);
  fs.writeFileSync(content, 'changed');
  await reaches([ofImage, listed], [volume]);
  t.deepEqual(node.unwritten.report.written, [{ name: volume.name, copyId: 'c1' }]);
});

test('each kind of change is noticed by its event, without a periodic search', async (t) => {
  const changes: readonly ((content: string) => void)[] = [
    (content) => fs.appendFileSync(join(content, 'deep/er/b.conf'), 'more'),
    (content) => write(content, 'deep/er/new/dir/file'),
    (content) => fs.rmSync(join(content, 'deep'), { recursive: true }),
    (content) => fs.renameSync(join(content, 'deep'), join(content, 'tmp')),
    (content) => fs.symlinkSync('/etc', join(content, 'link')),
    (content) => fs.writeFileSync(Buffer.from(`${content}/\xff`, 'latin1'), ''),
  ];
  // Only short timers fire.
  const after: Clock['after'] = (delayMs, fn) =>
    systemClock.after(delayMs, delayMs < 10_000 ? fn : () => undefined);
  const node = await volumeNode(t, { clock: { ...systemClock, after } });
  const files = { ...DIRECTORY, 'deep/': '', 'deep/er/': '', 'deep/er/b.conf': 'two' };
  const binds = [];
  for (const index of changes.keys()) binds.push(await bind(node, `./${index}`, files));
  const volumes = binds.map(({ volume }) => volume);
  for (const { name } of volumes) node.containers.push(containerOf(name, 'running'));
  const { reaches } = follow(t, node.unwritten);
  await reaches(volumes);
  for (const [index, { content }] of binds.entries()) changes[index]?.(content);
  await reaches([], volumes);
});

test('a directory that is created or replaced later is watched too', async (t) => {
  const node = await volumeNode(t);
  const volume = await node.volumes.ensure(anonymous(1), OF_IMAGE);
  const { reaches } = follow(t, node.unwritten);
  await reaches([volume]);
  const directory = join(volume.mountpoint, 'a/b');
  for (const _ of [1, 2]) {
    fs.rmSync(dirname(directory), { recursive: true, force: true });
    fs.mkdirSync(directory, { recursive: true });
    await sleep(systemClock, 2 * EVENT_DELAY_MS);
  }
  await reaches([volume]);
  write(directory, 'rows');
  await reaches([], [volume]);
});

test('a check that trusts the watch notices a write before the report does', async (t) => {
  const node = await volumeNode(t);
  const volume = await node.volumes.ensure(anonymous(1), OF_IMAGE);
  await follow(t, node.unwritten).reaches([volume]);
  t.true(await node.unwritten.isUnwritten(volume, { trustsWatch: true }));
  write(volume.mountpoint, 'rows');
  // The event loop delivers the event before it has finished reading the list.
  const [listed = volume] = await node.volumes.listRecorded();
  t.false(await node.unwritten.isUnwritten(listed, { trustsWatch: true }));
});

test('a volume stays written after it was emptied and the daemon has restarted', async (t) => {
  const node = await volumeNode(t);
  const volume = await node.volumes.ensure(anonymous(1), OF_IMAGE);
  const { reaches, close } = follow(t, node.unwritten);
  write(volume.mountpoint, 'rows');
  await reaches([], [volume]);
  fs.rmSync(join(volume.mountpoint, 'rows'));
  await close();
  const restarted = node.newUnwritten();
  await restarted.load();
  t.deepEqual(restarted.report.written, [{ name: volume.name, copyId: '' }]);
  t.false(await restarted.isUnwritten(volume));
});

test('new shipped files are no write, and make a bind whose source was empty unwritten', async (t) => {
  const node = await volumeNode(t);
  const { volume } = await bind(node, './conf', { '/': '' });
  const container = containerOf(volume.name, 'running');
  node.containers.push(container);
  const { reaches } = follow(t, node.unwritten);
  await reaches([], [volume]);
  await bind(node, './conf', DIRECTORY, '2');
  await node.unwritten.prepared(container);
  await reaches([volume]);
  await bind(node, './conf', { '/': '', 'b.conf': 'two' }, '3');
  await node.unwritten.settle([container]);
  await reaches([volume]);
});

test('a volume without watches is not reported as unwritten, but its writes are found', async (t) => {
  const node = await volumeNode(t);
  const { volume, content } = await bind(node, './large', { ...DIRECTORY, 'a/': '', 'b/': '' });
  const container = containerOf(volume.name, 'running');
  node.containers.push(container);
  const limited = node.newUnwritten({ maxWatches: 3, maxQueuedEvents: 16_384 });
  const { reaches } = follow(t, limited);
  // The watches that the large volume has released are enough for this one.
  await limited.settle([container]);
  const small = await node.volumes.ensure(anonymous(1), OF_IMAGE);
  limited.wake();
  await reaches([small]);
  t.true(await limited.isUnwritten(volume));
  write(content, 'b/rows');
  await limited.settle([container]);
  t.deepEqual(limited.report.written, [{ name: volume.name, copyId: '' }]);
});

test('logs and caches are no data, unless another mount or an upload directory has them', async (t) => {
  const node = await volumeNode(t);
  const { volume, content } = await bind(node, '.', DIRECTORY);
  for (const path of ['tmp/db/rows', 'log/a', 'node_modules/a/b.js', 'a.pid']) write(content, path);
  t.false(await node.unwritten.isUnwritten(volume), 'no task shows how the volume is used');
  node.containers.push(
    containerOf(volume.name, 'running'),
    containerOf(volume.name, 'running', { subpath: 'content/log', target: '/var/log/app' }),
  );
  t.true(await node.unwritten.isUnwritten(volume));
  node.containers.length = 0;
  t.true(await node.unwritten.isUnwritten(volume), 'the mounts are remembered');
  node.containers.push(containerOf(volume.name, 'running', { subpath: 'content/tmp/db' }));
  t.false(await node.unwritten.isUnwritten(volume));

  const uploads = await node.volumes.ensure(anonymous(1), OF_IMAGE);
  node.containers.push(containerOf(uploads.name, 'running', { subpath: '', target: '/uploads' }));
  write(uploads.mountpoint, 'tmp/photo');
  t.false(await node.unwritten.isUnwritten(uploads));
});

test("a database's directory is never unwritten, but its other binds can be", async (t) => {
  const node = await volumeNode(t);
  const isUnwritten = (volume: Volume, subpath: string, target: string) => {
    node.containers.push(
      containerOf(volume.name, 'running', { subpath, target, image: 'postgres' }),
    );
    return node.unwritten.isUnwritten(volume);
  };
  const home = '/var/lib/postgresql';
  t.false(await isUnwritten(await node.volumes.ensure(anonymous(1), OF_IMAGE), '', `${home}/data`));
  t.false(await isUnwritten((await bind(node, './db', DIRECTORY)).volume, 'content', home));
  t.true(await isUnwritten((await bind(node, './conf', DIRECTORY)).volume, 'content', '/etc/pg'));
  const key = await bind(node, './key', { '': 'text' });
  t.true(await isUnwritten(key.volume, 'content', `${home}/server.key`));
});

test("an unnamed volume without a list of the image's files has those from before its start", async (t) => {
  const node = await volumeNode(t);
  const volume = await node.volumes.ensure('');
  const addOldFile = (name: string) => {
    write(volume.mountpoint, name);
    fs.utimesSync(join(volume.mountpoint, name), 1_000, 1_000);
  };
  addOldFile('index.php');
  const startedAtMs = Date.now() + 1;
  node.containers.push(containerOf(volume.name, 'running', { subpath: '', startedAtMs }));
  t.true(await node.unwritten.isUnwritten(volume));
  // The kernel's timestamps lag behind the clock by up to one tick.
  await sleep(systemClock, 50);
  addOldFile('extracted');
  t.false(await node.unwritten.isUnwritten(volume));
});

test('collect() removes only an empty anonymous volume that no container needs', async (t) => {
  const node = await volumeNode(t);
  const names = ['named', ...[1, 2, 3, 4].map(anonymous)];
  for (const name of names) await node.volumes.ensure(name);
  fs.writeFileSync(join((await node.volumes.get(anonymous(2))).mountpoint, 'rows'), '');
  node.containers.push(containerOf(anonymous(3), 'running'));
  node.claimed.add(anonymous(4));
  for (const name of names) await node.copies.collect(name);
  const kept = (await node.volumes.list()).map(({ name }) => name);
  t.deepEqual(kept.sort(), names.filter((name) => name !== anonymous(1)).sort());
});

test('sweep() removes an outdated copy only if it holds no data and is not running', async (t) => {
  const node = await volumeNode(t);
  const create = async (source: string, movedTo?: string) => {
    const { volume, content } = await bind(node, source, DIRECTORY);
    await node.volumes.mark(volume, { movedTo });
    return { name: volume.name, content };
  };
  const current = await create('./current');
  const written = await create('./written', 'h2');
  const running = await create('./running', 'h2');
  const obsolete = await create('./obsolete', 'h2');
  fs.writeFileSync(join(written.content, 'new'), '');
  node.containers.push(containerOf(running.name, 'running'), containerOf(obsolete.name, 'exited'));
  await node.copies.sweep();
  const kept = (await node.volumes.list()).map(({ name }) => name);
  t.deepEqual(kept.sort(), [current.name, running.name, written.name]);
});

test('an unmerged volume is reported as written', async (t) => {
  const node = await volumeNode(t);
  const volume = await node.volumes.ensure('');
  write(volume.mountpoint, 'photo');
  const origin = { formerName: volume.name, taskId: 't1', target: '/data', isOfImage: false };
  const name = unmergedName(anonymous(1), 0, 1);
  const unmerged = await node.volumes.giveName(volume, { name, labels: {}, origin });
  await follow(t, node.unwritten).reaches([], [unmerged]);
});

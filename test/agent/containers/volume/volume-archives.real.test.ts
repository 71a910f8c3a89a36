import {
  chmod,
  chown,
  link,
  lstat,
  mkdir,
  mkdtemp,
  open,
  readdir,
  readFile,
  readlink,
  rename,
  rm,
  stat,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import test, { type ExecutionContext } from 'ava';
import { extract, pack } from 'tar-stream';
import { LocalVolumes } from '../../../../agent/containers/volume/io/local-volumes.ts';
import { kernelMounter } from '../../../../agent/containers/volume/io/mounter.ts';
import { VolumeArchives } from '../../../../agent/containers/volume/io/volume-archives.ts';
import { FileTool } from '../../../../agent/host/file-tool/io/file-tool.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { sanitized } from '../../../support/c-programs.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { until } from '../../../support/until.ts';

const never = new AbortController().signal;
const nobody = async () => [];

async function volumesIn(t: ExecutionContext) {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-archives-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const mounter = kernelMounter(join(directory, 'mounts'));
  const random = new SeededRandom(1);
  const volumes = new LocalVolumes(directory, { mounter, clock: systemClock, random });
  const tool = new FileTool(await sanitized('shoal-files'));
  const archives = new VolumeArchives({ directory, volumes, tool });
  return { directory, volumes, archives };
}

async function* streamOf(...parts: Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* parts;
}

test('a volume backup and restore preserves owners, modes, links and sparse files', async (t) => {
  const { volumes, archives, directory } = await volumesIn(t);
  const { mountpoint: from } = await volumes.ensure('old');
  await mkdir(join(from, 'private'));
  await writeFile(join(from, 'private/file'), 'content');
  await chown(join(from, 'private/file'), 70, 71);
  await chmod(join(from, 'private/file'), 0o4750);
  await chmod(join(from, 'private'), 0o2710);
  await link(join(from, 'private/file'), join(from, 'again'));
  await symlink('/etc/passwd', join(from, 'out'));
  const sparse = await open(join(from, 'sparse'), 'w');
  await sparse.truncate(8 << 20);
  await sparse.write('end', 8 << 20);
  await sparse.close();
  await chown(from, 999, 998);
  await chmod(from, 0o700);

  const tar = await buffer(archives.pack(await archives.pathOf('old'), never, t.fail));
  await archives.restore('new', streamOf(tar), nobody, never);
  const { mountpoint: to } = await volumes.get('new');
  t.deepEqual(await readdir(to), await readdir(from));
  t.like(await stat(to), { uid: 999, gid: 998, mode: 0o40700 });
  t.like(await stat(join(to, 'private')), { mode: 0o42710 });
  t.like(await stat(join(to, 'private/file')), { uid: 70, gid: 71, mode: 0o104750, nlink: 2 });
  t.is(await readFile(join(to, 'again'), 'utf8'), 'content');
  t.is(await readlink(join(to, 'out')), '/etc/passwd');
  const hole = await stat(join(to, 'sparse'));
  t.is(hole.size, (8 << 20) + 3);
  t.true(hole.blocks * 512 < 1 << 20);
  t.deepEqual((await readdir(directory)).sort(), ['new', 'old']);
});

test('a restore moves the files into and out of the directory of a bind', async (t) => {
  const { volumes, archives } = await volumesIn(t);
  const restore = async (from: string, to: string, layout: 'from-bind' | 'to-bind') => {
    const tar = await buffer(archives.pack(await archives.pathOf(from), never, t.fail));
    await archives.restore(to, streamOf(tar), nobody, never, {}, layout);
    return await archives.pathOf(to);
  };
  const { mountpoint } = await volumes.ensure('named');
  await writeFile(join(mountpoint, 'photo'), 'pixels');
  await chown(mountpoint, 999, 998);
  const bind = await restore('named', 'bind', 'to-bind');
  t.is(await readFile(join(bind, 'content/photo'), 'utf8'), 'pixels');
  await writeFile(join(bind, 'shipped.json'), '{}');
  const again = await restore('bind', 'again', 'from-bind');
  t.deepEqual(await readdir(again), ['photo']);
  t.like(await stat(again), { uid: 999, gid: 998 });
  await t.throwsAsync(restore('named', 'other', 'from-bind'), { message: /has no directory/ });
});

test('a volume backup and restore preserves extended attributes', async (t) => {
  const { archives, directory } = await volumesIn(t);
  const pax = { 'SCHILY.xattr.user.origin': 'here' };
  const tar = pack();
  tar.entry({ name: 'data/', type: 'directory', pax });
  tar.entry({ name: 'data/file', pax }, 'content');
  tar.finalize();
  await archives.restore('new', streamOf(await buffer(tar)), nobody, never);
  const found: unknown[] = [];
  const reader = extract();
  reader.on('entry', (header, stream, next) => {
    found.push([header.name, header.pax]);
    stream.on('end', next).resume();
  });
  await pipeline(archives.pack(await archives.pathOf('new'), never, t.fail), reader);
  t.deepEqual(found, [
    ['data/', pax],
    ['data/file', pax],
  ]);

  const path = join(directory, 'mounted');
  await mkdir(path);
  await archives.restoreMounted(
    { name: 'mounted', path },
    archives.pack(await archives.pathOf('new'), never, t.fail),
    never,
  );
  const packed = await buffer(archives.pack(path, never, t.fail));
  t.is(packed.toString().split('SCHILY.xattr.user.origin=here').length - 1, 2);
});

/** Creates a tar archive without sanitizing the names and links of its entries. */
function tarOf(...entries: { name: string; type?: 'symlink' | 'link'; linkname?: string }[]) {
  const tar = pack();
  for (const entry of [{ name: 'data/', type: 'directory' as const }, ...entries]) {
    if (entry.type === undefined) tar.entry(entry, 'evil');
    else tar.entry(entry);
  }
  tar.finalize();
  return buffer(tar);
}

test('restoring an invalid archive or one that escapes the volume changes nothing', async (t) => {
  const { volumes, archives, directory } = await volumesIn(t);
  const outside = await mkdtemp(join(tmpdir(), 'shoal-outside-'));
  t.teardown(() => rm(outside, { recursive: true }));
  const good = await tarOf({ name: 'data/file' });
  const bad: [string, Uint8Array, RegExp][] = [
    ['a name above it', await tarOf({ name: '../../evil' }), /outside of/],
    ['a name above it, later', await tarOf({ name: 'data/../../evil' }), /outside of/],
    [
      'a file below a link that leads out',
      await tarOf(
        { name: 'data/way', type: 'symlink', linkname: outside },
        { name: 'data/way/evil' },
      ),
      /way/,
    ],
    [
      'a further name for a file outside',
      await tarOf({ name: 'data/evil', type: 'link', linkname: '../../../etc/passwd' }),
      /outside of/,
    ],
    ['files beside the volume', await tarOf({ name: 'more/file' }), /under "data\/"/],
    ['half an archive', good.subarray(0, 1024 + 100), /archive/],
    ['an archive without its end', good.subarray(0, 1536), /is truncated/],
    ['something else', Buffer.from('x'.repeat(2_000)), /archive|tar/],
    ['nothing', new Uint8Array(), /is truncated/],
  ];
  for (const [what, tar, message] of bad) {
    const error = await t.throwsAsync(
      archives.restore('new', streamOf(tar), nobody, never),
      undefined,
      what,
    );
    t.regex(error?.message ?? '', message, what);
    t.deepEqual(await readdir(directory), [], what);
  }
  t.deepEqual(await readdir(outside), []);
  await t.throwsAsync(lstat(join(directory, '..', 'evil')), { code: 'ENOENT' });
  await t.throwsAsync(volumes.get('new'), { message: /no such volume/ });
});

test('a restore does not change a volume that is in use or not empty, or if it is interrupted', async (t) => {
  const { volumes, archives, directory } = await volumesIn(t);
  const tar = await tarOf({ name: 'data/file' });
  const { mountpoint } = await volumes.ensure('data');
  const used = archives.restore('data', streamOf(tar), async () => ['web'], never);
  await t.throwsAsync(used, { message: /in use by web/ });
  await writeFile(join(mountpoint, 'mine'), '');
  await t.throwsAsync(archives.restore('data', streamOf(tar), nobody, never), {
    message: /is not empty/,
  });
  await rm(join(mountpoint, 'mine'));

  // A container starts to use the volume during the restore.
  let asked = 0;
  const soon = async () => (++asked > 1 ? ['db'] : []);
  await t.throwsAsync(archives.restore('data', streamOf(tar), soon, never), {
    message: /in use by db/,
  });
  async function* cut(): AsyncGenerator<Uint8Array> {
    yield tar.subarray(0, 700);
    throw new Error('the client went away');
  }
  await t.throwsAsync(archives.restore('data', cut(), nobody, never), { message: /went away/ });
  t.deepEqual(await readdir(mountpoint), []);
  t.deepEqual(await readdir(directory), ['data']);

  await archives.restore('data', streamOf(tar), nobody, never);
  t.deepEqual(await readdir(mountpoint), ['file']);
  await mkdir(join(directory, '.restore-data'));
  await archives.sweep();
  t.deepEqual(await readdir(directory), ['data']);
});

test('a container that swaps in a symlink during a restore cannot reach the host', async (t) => {
  const { archives, directory } = await volumesIn(t);
  const [from, path, outside] = [
    join(directory, 'from'),
    join(directory, 'to'),
    join(directory, 'outside'),
  ];
  for (const root of [from, path, join(outside, 'data')]) await mkdir(root, { recursive: true });
  await writeFile(join(from, 'file'), 'content');
  await writeFile(join(outside, 'data/secret'), 'of the host');
  const tar = await buffer(archives.pack(from, never, t.fail));
  const staging = join(path, '.shoal-restore');
  async function* swapping() {
    yield tar;
    await until('the file to be staged', () => stat(join(staging, 'data/file')));
    await rename(staging, join(directory, 'moved'));
    await symlink(outside, staging);
  }
  await t.throwsAsync(archives.restoreMounted({ name: 'to', path }, swapping(), never));
  t.deepEqual(await readdir(join(outside, 'data')), ['secret']);
  t.deepEqual(await readdir(path), []);
});

test('a mounted cluster volume is restored only from a complete archive, and only while empty', async (t) => {
  const { archives, directory } = await volumesIn(t);
  const [from, path] = [join(directory, 'from'), join(directory, 'to')];
  for (const root of [from, path]) await mkdir(join(root, 'lost+found'), { recursive: true });
  await writeFile(join(from, 'file'), 'content');
  await chmod(from, 0o700);
  const tar = await buffer(archives.pack(from, never, t.fail));
  const restore = (bytes: Uint8Array) =>
    archives.restoreMounted({ name: 'to', path }, streamOf(bytes), never);
  await t.throwsAsync(restore(tar.subarray(0, 700)));
  t.deepEqual(await readdir(path), ['lost+found']);
  await restore(tar);
  t.deepEqual(await readdir(path), ['file', 'lost+found']);
  t.like(await stat(path), { mode: 0o40700 });
  await t.throwsAsync(restore(tar), { message: /not empty/ });
});

import fs from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import type { Container } from '../../../../agent/containers/runtime/types.ts';
import { seedVolume } from '../../../../agent/containers/shipped/io/seeded-volume.ts';
import type { UnwrittenVolume } from '../../../../shared/gen/shoal/v1/objects.ts';
import { IMAGE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { bindVolumeName } from '../../../../shared/model/volume/derived-volumes.ts';
import type { ShippedEntry } from '../../../../shared/shipped/archive.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { type VolumeNode, volumeNode } from '../../../support/volume-nodes.ts';

/** Files by path. A path that ends in a slash is a directory, and the empty path is the source itself. */
type Files = Readonly<Record<string, string>>;

const DIRECTORY = { '/': '', 'a.conf': 'one' };
const OF_IMAGE = { labels: { [IMAGE_VOLUME_LABEL]: 'true' } };
const anonymous = (slot: number) => `app_anon-db-data-0a1b2c3d-${slot}`;

async function bind({ volumes }: VolumeNode, source: string, files: Files) {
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
  const seed = { version: '1', subpath: 'content', read: async () => entries };
  await seedVolume(volume.mountpoint, seed);
  return { volume, content: join(volume.mountpoint, 'content') };
}

function containerOf(name: string, status: 'running' | 'exited', subpath = 'content'): Container {
  const mounts = [{ type: 'volume', name, subpath, readOnly: false }];
  return { config: { mounts }, state: { status } } as never;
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
  node.containers.push(containerOf(bindVolumeName('app', './outer'), 'running', 'content/db'));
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

test('follow() reports the unwritten volumes with their copies, and each change', async (t) => {
  const clock = new ManualClock();
  const node = await volumeNode(t, { clock });
  const { volume, content } = await bind(node, './a.conf', { '': 'text' });
  await node.volumes.mark(volume, { copyId: 'c1' });
  await node.volumes.mark((await bind(node, './moved', DIRECTORY)).volume, { movedTo: 'h2' });
  await node.volumes.ensure(anonymous(1), OF_IMAGE);
  const stop = new AbortController();
  const reports: UnwrittenVolume[][] = [];
  let onReport = Promise.withResolvers<void>();
  const following = node.unwritten.follow((found) => {
    reports.push(found);
    onReport.resolve();
  }, stop.signal);
  await onReport.promise;
  onReport = Promise.withResolvers();
  fs.writeFileSync(content, 'changed');
  await clock.advance(2_000);
  await onReport.promise;
  stop.abort();
  await following;
  const ofImage = { name: anonymous(1), copyId: '', isDirectory: true };
  t.deepEqual(reports, [
    [ofImage, { name: volume.name, copyId: 'c1', isDirectory: false }],
    [ofImage],
  ]);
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

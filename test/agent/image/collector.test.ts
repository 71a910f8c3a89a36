import test from 'ava';
import { isLocallyCreated } from '../../../agent/image/catalog.ts';
import { ImageCollector } from '../../../agent/image/collector.ts';
import type { LastUses } from '../../../agent/image/garbage.ts';
import type { Image, ImageUser } from '../../../agent/image/types.ts';
import { silentLog } from '../../../shared/log.ts';
import { FakeImages, imageFixture } from '../../support/fake-host.ts';
import { ManualClock } from '../../support/manual-clock.ts';

const HOUR_MS = 3_600_000;

/** Returns a pulled image with one layer that no other image shares. */
function pulled(id: string, bytes: number, fields: Partial<Image> = {}): Image {
  return imageFixture({
    id: `sha256:${id}`,
    tags: [`${id}:1`],
    isLocallyCreated: false,
    diffIds: [`sha256:layer-${id}`],
    layerBytes: [bytes],
    sizeBytes: bytes,
    ...fields,
  });
}

function start(keepBytes: number | undefined, ...images: Image[]) {
  const host = new FakeImages(...images);
  const clock = new ManualClock();
  const users = new Map<string, ImageUser>();
  const wanted: string[] = [];
  const asked = new Map<string, number>();
  let saved: LastUses = new Map();
  const collector = new ImageCollector({
    images: host,
    settings: keepBytes === undefined ? undefined : { keepBytes, unusedForMs: 10 * HOUR_MS },
    users: async () => (id) => users.get(id),
    lastUsedAtMs: (id) => asked.get(id),
    wanted: () => wanted,
    file: {
      load: async () => saved,
      save: async (uses) => {
        saved = uses;
      },
    },
    clock,
    log: silentLog,
  });
  const left = () => [...host.images.keys()].map((id) => id.slice('sha256:'.length));
  const after = async (hours: number) => {
    await clock.advance(hours * HOUR_MS);
    await collector.collect();
    return left();
  };
  return {
    collector,
    left,
    clock,
    after,
    users,
    wanted,
    ask: (id: string) => asked.set(id, clock.now()),
  };
}

test('image GC removes long-unused images above the size limit, least recently used first', async (t) => {
  const { after, users } = start(25, pulled('a', 10), pulled('b', 10), pulled('c', 10));
  users.set('sha256:a', { id: 'box', isRunning: false });
  t.deepEqual(await after(0), ['a', 'b', 'c']);
  t.deepEqual(await after(9), ['a', 'b', 'c'], 'none was unused for long enough');
  users.clear();
  t.deepEqual(await after(1), ['a', 'c'], 'now the others fit');
  t.deepEqual(await after(100), ['a', 'c']);
});

test('image GC keeps images that containers or tasks use and images created locally', async (t) => {
  const own = pulled('own', 50, { isLocallyCreated: true });
  const { after, users, wanted } = start(0, pulled('a', 10), pulled('b', 10), own, pulled('c', 10));
  users.set('sha256:a', { id: 'box', isRunning: false });
  wanted.push('b:1', 'gone:1');
  await after(0);
  t.deepEqual(await after(100), ['a', 'b', 'own']);
});

test("image GC counts a build's base image as recently used", async (t) => {
  const { after, ask } = start(10, pulled('a', 10), pulled('b', 10));
  await after(0);
  await after(5);
  ask('sha256:a');
  t.deepEqual(await after(5), ['a']);
});

test('image GC does not count shared layers as freed space', async (t) => {
  const base = { diffIds: ['sha256:base'], layerBytes: [30], sizeBytes: 30 };
  const { after, users } = start(20, pulled('a', 30, base), pulled('b', 30, base));
  users.set('sha256:b', { id: 'box', isRunning: true });
  await after(0);
  t.deepEqual(await after(10), ['b']);
});

test('an image counts as locally created while one of its names is not from a registry', (t) => {
  const digest = `sha256:${'1'.repeat(64)}`;
  const named = (name: string, isPulled: boolean) => ({
    name,
    targetDigest: digest,
    imageId: digest,
    pulled: isPulled,
  });
  t.false(isLocallyCreated(digest, [named('docker.io/library/web:1', true)]));
  t.true(
    isLocallyCreated(digest, [
      named('docker.io/library/web:1', true),
      named('docker.io/own/x:1', false),
    ]),
  );
  t.true(isLocallyCreated(digest, [named(`dangling@${digest}`, false)]));
});

for (const hours of [1_000, -1_000]) {
  test(`a step of the clock by ${hours} hours does not change when an image is removed`, async (t) => {
    const { clock, after, ask } = start(0, pulled('a', 10));
    ask('sha256:a');
    await after(0);
    await after(5);
    clock.step(hours * HOUR_MS);
    t.deepEqual([await after(4), await after(1)], [['a'], []]);
  });
}

test('a nearly full disk loses only pulled images that nothing needs, and only as many as necessary', async (t) => {
  const { collector, left, clock, users, wanted, ask } = start(
    undefined,
    ...['recent', 'old', 'older', 'container', 'task'].map((id) => pulled(id, 10)),
    pulled('release', 10, { isHeld: true }),
    pulled('built', 10, { isLocallyCreated: true }),
  );
  users.set('sha256:container', { id: 'box', isRunning: false });
  wanted.push('task:1');
  ask('sha256:old');
  await clock.advance(HOUR_MS);
  ask('sha256:recent');
  await collector.freeSpace(() => left().length - 6);
  t.deepEqual(left(), ['recent', 'old', 'container', 'task', 'release', 'built']);
  await collector.freeSpace(() => 1);
  t.deepEqual(left(), ['recent', 'container', 'task', 'release', 'built']);
});

test('a nearly full disk does not override image-gc', async (t) => {
  const { collector, left } = start(100, pulled('a', 10));
  await collector.freeSpace(() => 1);
  t.deepEqual(left(), ['a']);
});

import { Readable } from 'node:stream';
import test from 'ava';
import { FreeSpace } from '../../../../agent/host/disk/free-space.ts';
import { limitBytes } from '../../../../agent/host/disk/limits.ts';
import { aborted } from '../../../../shared/async/abort.ts';
import { diskStatus, type PressureSettings } from '../../../../shared/disk/pressure.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

type Name = Parameters<FreeSpace['addCollector']>[0];
const FULL = { code: 'resource-exhausted', message: /not enough disk space.*shoal node df/ };

/** Returns a disk of 2,000 MiB. By default, pressure begins at 100 MiB, and it is nearly full at 300 MiB. */
function start(freeMib: number, settings: PressureSettings = {}) {
  const disk = {
    freeBytes: freeMib * MIB,
    totalBytes: 2000 * MIB,
    freeInodes: 900,
    totalInodes: 1000,
  };
  const clock = new ManualClock();
  const read = (path: string) => ({ ...disk, device: path === '/other' ? 2 : 1 });
  const space = new FreeSpace({ read, settings, clock, log: silentLog });
  const collected: Name[] = [];
  const cache = (name: Name, mib: number, directory = '/state') => {
    let leftBytes = mib * MIB;
    space.addCollector(name, directory, async () => {
      collected.push(name);
      disk.freeBytes += leftBytes;
      leftBytes = 0;
    });
  };
  return { disk, clock, space, cache, collected };
}

test('checked writes stop before disk pressure begins, whatever its threshold', async (t) => {
  for (const settings of [{}, { minFree: { percent: 40 } }, { minFree: { amount: 0 } }]) {
    const { disk, space } = start(1500, settings);
    const chunks = Readable.from(Array(2000).fill(new Uint8Array(MIB)));
    await t.throwsAsync(async () => {
      for await (const { length } of space.checked('/state', 'the image', chunks))
        disk.freeBytes -= length;
    }, FULL);
    t.deepEqual(
      diskStatus({ ...disk, path: '', isWritable: true }, settings, ['space']).causes,
      [],
    );
    t.true(disk.freeBytes < space.of('/state').keptBytes + MIB, 'the rest of the disk was used');
  }
});

test('a write that does not fit first collects the cheapest data of its disk, and no more', async (t) => {
  const { space, cache, collected } = start(110);
  cache('unused images', 500);
  cache('build cache', 400);
  cache('buildx contexts', 500, '/other');
  cache('context chunks', 10);
  space.addCollector('unused shipped files', '/state', () => Promise.reject(new Error('failed')));
  await Promise.all([space.require('/state', 'a'), space.require('/state', 'b')]);
  t.deepEqual(collected, ['context chunks', 'build cache']);
});

test('a collection starts before the disk is nearly full, and is not repeated without a reason', async (t) => {
  const { disk, clock, space, cache, collected } = start(340);
  cache('build cache', 0);
  const runs = () => space.collectIfLow('/state').then(() => collected.length);
  t.is(await runs(), 0);
  disk.freeBytes = 320 * MIB;
  t.deepEqual([await runs(), await runs()], [1, 1]);
  disk.freeBytes = 280 * MIB;
  t.is(await runs(), 2);
  await clock.advance(60_000);
  t.is(await runs(), 3);
});

test('the logs of tasks are removed last, and only shortly before writes would fail', async (t) => {
  const { disk, space, cache, collected } = start(200);
  cache('task logs', 100);
  cache('unsubmitted images', 0);
  await space.collectIfLow('/state');
  t.deepEqual(collected.splice(0), ['unsubmitted images']);
  disk.freeBytes = 150 * MIB;
  await t.notThrowsAsync(space.require('/state', 'the image', 50 * MIB));
  t.deepEqual(collected, ['unsubmitted images', 'task logs']);
});

test('a lack of inodes also starts a collection and stops writes', async (t) => {
  const { disk, space, cache, collected } = start(1500);
  cache('build cache', 0);
  disk.freeInodes = 60;
  await t.throwsAsync(space.require('/state', 'the image'), {
    message: /63 inodes must stay free/,
  });
  t.deepEqual(collected, ['build cache']);
});

test('watched work is aborted when it has used up the space, and leaves no timer', async (t) => {
  const { disk, clock, space } = start(500);
  const failed = t.throwsAsync(
    space.watch('/state', 'the build', undefined, async (signal) => {
      disk.freeBytes = 120 * MIB;
      await aborted(signal);
      throw new Error('killed');
    }),
    FULL,
  );
  await clock.advance(1_000);
  await failed;
  disk.freeBytes = 500 * MIB;
  t.is(await space.watch('/state', 'the build', undefined, async () => 'done'), 'done');
  t.is(clock.timers, 0);
});

test('limitBytes() is a share of the disk, up to the maximum of the store', (t) => {
  t.is(limitBytes('shipped-files', 2000 * MIB), 400 * MIB);
  t.is(limitBytes('shipped-files', 1_000_000 * MIB), 4096 * MIB);
});

test('spare data leaves more than a collection frees, and never starts one', async (t) => {
  const { disk, space, cache, collected } = start(1500);
  cache('build cache', 400);
  const spare = space.forSpareData();
  await t.throwsAsync(spare.require('/state', 'the image', 1200 * MIB), FULL);
  const chunks = Readable.from(Array(2000).fill(new Uint8Array(MIB)));
  await t.throwsAsync(async () => {
    for await (const { length } of spare.checked('/state', 'the image', chunks))
      disk.freeBytes -= length;
  }, FULL);
  await space.collectIfLow('/state');
  t.deepEqual([disk.freeBytes, collected], [375 * MIB, []]);
});

import test from 'ava';
import { keepingSpace, type SpaceGuard } from '../../../shared/disk/keeping-space.ts';
import type { PressureSettings } from '../../../shared/disk/pressure.ts';

const MIB = 1024 ** 2;
const PART = new Uint8Array(MIB);

/** Writes up to 500 MiB to a simulated disk, and returns how many MiB were passed on. */
async function written(
  [totalMib, freeMib]: readonly [number, number],
  options: Partial<SpaceGuard> = {},
  settings: PressureSettings = {},
): Promise<number> {
  let sent = 0;
  const refused = new Error('refused');
  const parts = keepingSpace(ReadableStream.from(Array(500).fill(PART)), {
    async measure() {
      const storedBytes = Math.max(0, sent * MIB - (options.bufferedBytes ?? 0));
      return { totalBytes: totalMib * MIB, freeBytes: freeMib * MIB - storedBytes, settings };
    },
    refusal: () => refused,
    ...options,
  });
  try {
    for await (const _ of parts) sent++;
  } catch (error) {
    if (error !== refused) throw error;
  }
  return sent;
}

test('keepingSpace() stops at the free space that ends disk pressure', async (t) => {
  t.is(await written([1600, 300]), 200);
  t.is(await written([1600, 300], { bufferedBytes: 96 * MIB }), 200);
  t.is(await written([1600, 300], {}, { minFree: { amount: 200 * MIB } }), 50);
  t.is(await written([1600, 99]), 0);
  t.is(await written([1600, 99], { uncheckedBytes: 8 * MIB }), 8);
  t.is(await written([1600, 600]), 500);
  t.is(await written([0, 0]), 500);
});

import test from 'ava';
import { Backoff, backoffMs } from '../../../shared/async/backoff.ts';

const always = (value: number) => ({ next: () => value, bytes: (n: number) => new Uint8Array(n) });
const SPAN = { firstMs: 100, lastMs: 2_000 };

test('delays double up to the maximum, and jitter reduces them by at most half', (t) => {
  const pauses = (chance: number) =>
    [1, 2, 3, 5, 6, 5_000].map((failures) => backoffMs(failures, SPAN, always(chance)));
  t.deepEqual(pauses(0), [50, 100, 200, 800, 1_000, 1_000]);
  t.deepEqual(pauses(0.999_999), [100, 200, 400, 1_600, 2_000, 2_000]);
});

test('Backoff doubles up to its cap and starts again after reset()', (t) => {
  const backoff = new Backoff(SPAN);
  t.deepEqual(
    Array.from({ length: 7 }, () => backoff.next()),
    [100, 200, 400, 800, 1_600, 2_000, 2_000],
  );
  backoff.reset();
  t.deepEqual([backoff.delayMs, backoff.next(), backoff.delayMs], [100, 100, 200]);
});

test('Backoff continues from a temporarily lower cap', (t) => {
  const backoff = new Backoff(SPAN);
  t.deepEqual(
    [250, 250, 250, undefined, undefined].map((lastMs) => backoff.next(lastMs)),
    [100, 200, 250, 250, 500],
  );
});

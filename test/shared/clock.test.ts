import test from 'ava';
import { alignedMs } from '../../shared/clock.ts';
import { ManualClock } from '../support/manual-clock.ts';

test('polling loops wake on whole seconds, and keep their period', async (t) => {
  const clock = new ManualClock();
  await clock.advance(alignedMs(clock, 1_000));
  // A timer can fire slightly early, and a poll takes time.
  for (const [offsetMs, periodMs, expectedMs] of [
    [0, 1_000, 1_000],
    [999, 1_000, 1_001],
    [30, 5_000, 4_970],
    [499, 1_000, 501],
    [500, 3_000, 3_500],
  ] as const) {
    await clock.advance(offsetMs);
    t.is(alignedMs(clock, periodMs), expectedMs);
    await clock.advance(expectedMs);
  }
});

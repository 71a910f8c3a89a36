import test from 'ava';
import { ClockSteps } from '../../shared/clock-steps.ts';
import { ManualClock } from '../support/manual-clock.ts';

const HOUR_MS = 3_600_000;

for (const hours of [[5], [-5], [5, -5], [-5, 5], [1, -3], [-9_000, 3, 20_000]]) {
  test(`adjust() preserves the age of recorded times across steps of ${hours} hours`, async (t) => {
    const clock = new ManualClock();
    const steps = new ClockSteps(clock);
    const recorded: { atMs: number; monotonicMs: number }[] = [];
    const record = async () => {
      await clock.advance(60_000);
      recorded.push({ atMs: clock.now(), monotonicMs: clock.monotonicMs() });
      await clock.advance(60_000);
      t.is(steps.take(), 0);
    };
    await record();
    for (const by of hours) {
      clock.step(by * HOUR_MS);
      t.is(steps.take(), by * HOUR_MS);
      await record();
      for (const { atMs, monotonicMs } of recorded) {
        t.is(clock.now() - steps.adjust(atMs), clock.monotonicMs() - monotonicMs);
      }
    }
  });
}

test('adjust() maps a future time of another clock to a fixed time in the past', async (t) => {
  const clock = new ManualClock();
  const steps = new ClockSteps(clock);
  const startMs = clock.now();
  await clock.advance(60_000);
  t.is(steps.adjust(startMs + HOUR_MS), startMs);
  t.is(steps.adjust(startMs - HOUR_MS), startMs - HOUR_MS);
  t.is(steps.adjust(clock.now() + 500), clock.now() + 500, 'ordinary skew is not corrected');
});

test('a thread that is descheduled between two readings sees no step', (t) => {
  let [elapsedMs, pauseMs] = [0, 0];
  const steps = new ClockSteps({
    monotonicMs: () => elapsedMs,
    now: () => {
      elapsedMs += pauseMs;
      return HOUR_MS + elapsedMs;
    },
    after: () => ({ cancel: () => undefined }),
  });
  pauseMs = 5_000;
  t.is(steps.take(), 0);
  pauseMs = 0;
  t.is(steps.take(), 0);
});

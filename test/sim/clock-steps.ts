import type { ManualClock } from '../support/manual-clock.ts';
import { SeededRandom } from './random.ts';

const HOUR_MS = 3_600_000;
const ERRORS_MS = [10_000, 5 * HOUR_MS, 400 * 24 * HOUR_MS].flatMap((ms) => [ms, -ms]);

/** Errors of a wall clock: none, drift, a hardware clock in local time, and a wrong year. */
export const CLOCK_ERRORS_MS: readonly number[] = [0, 0, ...ERRORS_MS];

/** With an odd seed, steps the wall clock every 2 to 20 seconds, for the rest of the run. */
export function stepClock(clock: ManualClock, seed: number): void {
  if (seed % 2 === 0) return;
  const random = new SeededRandom(seed);
  const next = (errorMs: number) =>
    clock.after(random.between(2_000, 20_000), () => {
      const nextMs = random.pick(CLOCK_ERRORS_MS);
      clock.step(nextMs - errorMs);
      next(nextMs);
    });
  next(0);
}

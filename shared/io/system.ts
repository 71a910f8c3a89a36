import { randomFillSync } from 'node:crypto';
import type { Clock } from '../clock.ts';
import { ClockSteps } from '../clock-steps.ts';
import type { Random } from '../random.ts';

/** Node.js has no notification for a step of the clock, so the clock is polled while there are listeners. */
const STEP_POLL_MS = 2_000;
const stepListeners = new Set<(byMs: number) => void>();
let stepPoll: NodeJS.Timeout | undefined;

export const systemClock: Clock = {
  now: () => Date.now(),
  monotonicMs: () => performance.now(),
  after(delayMs, fn) {
    const handle = setTimeout(fn, Math.max(0, delayMs));
    return { cancel: () => clearTimeout(handle) };
  },
  onStep(fn) {
    stepPoll ??= pollSteps();
    stepListeners.add(fn);
    return () => {
      stepListeners.delete(fn);
      if (stepListeners.size > 0) return;
      clearInterval(stepPoll);
      stepPoll = undefined;
    };
  },
};

function pollSteps(): NodeJS.Timeout {
  const steps = new ClockSteps(systemClock);
  return setInterval(() => {
    const byMs = steps.take();
    if (byMs !== 0) for (const listener of [...stepListeners]) listener(byMs);
  }, STEP_POLL_MS).unref();
}

/**
 * A pool of random bytes. An ID needs only 16 bytes, and requesting so few from the system costs ten times as much as
 * copying them.
 */
const pool = new Uint8Array(4_096);
let poolAt = pool.length;

export const systemRandom: Random = {
  next: () => Math.random(),
  bytes(length) {
    if (length > pool.length / 8) return randomFillSync(new Uint8Array(length));
    if (poolAt + length > pool.length) {
      randomFillSync(pool);
      poolAt = 0;
    }
    const bytes = pool.slice(poolAt, poolAt + length);
    // Erase the returned bytes from the pool, because they may become a secret.
    pool.fill(0, poolAt, poolAt + length);
    poolAt += length;
    return bytes;
  },
};

import { randomFillSync } from 'node:crypto';
import type { Clock } from '../clock.ts';
import type { Random } from '../random.ts';

export const systemClock: Clock = {
  now: () => Date.now(),
  monotonicMs: () => performance.now(),
  after(delayMs, fn) {
    const handle = setTimeout(fn, delayMs);
    return { cancel: () => clearTimeout(handle) };
  },
};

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

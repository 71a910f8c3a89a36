import type { Random } from './random.ts';

type Pauses = Readonly<{ firstMs: number; lastMs: number }>;

/**
 * Returns the exponential backoff in milliseconds after `failures` consecutive failures (at least 1), capped at
 * `lastMs`.
 */
export function doubledMs(failures: number, { firstMs, lastMs }: Pauses): number {
  // Cap the exponent to keep the power finite. No caller needs more than 2^30 times the first delay.
  return Math.min(lastMs, firstMs * 2 ** Math.min(failures - 1, 30));
}

/**
 * Returns `doubledMs` reduced by a random jitter of up to half, so that clients that failed together do not retry
 * together.
 */
export function backoffMs(failures: number, pauses: Pauses, random: Random): number {
  return Math.ceil(doubledMs(failures, pauses) * (0.5 + random.next() / 2));
}

import type { Random } from '../random.ts';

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

/** Exponential backoff without jitter, for a loop that resets its delay after a success. */
export class Backoff {
  readonly #pauses: Pauses;
  #delayMs: number;

  constructor(pauses: Pauses) {
    this.#pauses = pauses;
    this.#delayMs = pauses.firstMs;
  }

  /** The delay that the next call to `next` returns. */
  get delayMs(): number {
    return this.#delayMs;
  }

  /** Returns the current delay and doubles the following one. `lastMs` overrides the cap for that doubling. */
  next(lastMs = this.#pauses.lastMs): number {
    const delayMs = this.#delayMs;
    this.#delayMs = Math.min(delayMs * 2, lastMs);
    return delayMs;
  }

  reset(): void {
    this.#delayMs = this.#pauses.firstMs;
  }
}

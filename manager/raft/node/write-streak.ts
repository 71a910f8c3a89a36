/** Longest pause between two writes that extends a streak. */
export const STREAK_GAP_MS = 15;
/** Number of writes after which a streak counts as sustained. Starting or updating a few tasks takes fewer. */
const SUSTAINED_WRITES = 32;
/** A longer pause shortens the streak by one write per this time, so that a garbage collection does not end it. */
const DECAY_MS = 4;

/**
 * Detects sustained writes. Work that no client waits for is then delayed and batched, because another write is likely
 * to follow. Occasional writes and short bursts are never delayed.
 */
export class WriteStreak {
  #length = 0;
  #lastMs = Number.NEGATIVE_INFINITY;

  get isSustained(): boolean {
    return this.#length > SUSTAINED_WRITES;
  }

  add(nowMs: number): void {
    const pauseMs = nowMs - this.#lastMs;
    if (pauseMs > STREAK_GAP_MS) this.#length = Math.max(0, this.#length - pauseMs / DECAY_MS);
    this.#length = Math.min(this.#length + 1, 2 * SUSTAINED_WRITES);
    this.#lastMs = nowMs;
  }

  reset(): void {
    this.#length = 0;
  }
}

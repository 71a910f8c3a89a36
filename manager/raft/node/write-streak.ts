/** Longest pause between two writes of one streak. */
export const STREAK_GAP_MS = 15;
/** Number of writes after which a streak counts as sustained. Starting or updating a few tasks takes fewer. */
const SUSTAINED_WRITES = 32;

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
    this.#length = nowMs - this.#lastMs <= STREAK_GAP_MS ? this.#length + 1 : 1;
    this.#lastMs = nowMs;
  }

  reset(): void {
    this.#length = 0;
  }
}

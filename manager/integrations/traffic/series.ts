import { addCounts, type Counts, emptyCounts } from './counts.ts';

export const SLOT_MS = 1_000;
/** The longest window that can be read. */
export const MAX_WINDOW_MS = 60_000;
/** The additional slots hold the newest seconds, which not all proxies have reported yet. */
const KEPT_SLOTS = MAX_WINDOW_MS / SLOT_MS + 4;

/** The traffic of one route in each second of the last minute, and in total. */
export class Series {
  readonly total = emptyCounts();
  /** By the number of the second on the monotonic clock. Seconds without traffic are omitted. */
  readonly #slots = new Map<number, Counts>();
  #newestSlot = Number.NEGATIVE_INFINITY;

  /** Distributes `counts` evenly over the period from `startMs` to `endMs`. */
  add(counts: Counts, startMs: number, endMs: number): void {
    addCounts(this.total, counts);
    const lastSlot = Math.ceil(endMs / SLOT_MS) - 1;
    if (lastSlot > this.#newestSlot) {
      this.#newestSlot = lastSlot;
      this.expire(endMs);
    }
    const firstSlot = Math.max(Math.floor(startMs / SLOT_MS), this.#newestSlot - KEPT_SLOTS);
    for (let slot = firstSlot; slot <= lastSlot; slot++) {
      const overlapMs = Math.min(endMs, (slot + 1) * SLOT_MS) - Math.max(startMs, slot * SLOT_MS);
      const sum = this.#slots.get(slot) ?? emptyCounts();
      this.#slots.set(slot, addCounts(sum, counts, overlapMs / (endMs - startMs)));
    }
  }

  /** Adds the traffic from `startMs` to `endMs` to `sum`. Both times are multiples of `SLOT_MS`. */
  sumInto(sum: Counts, startMs: number, endMs: number): void {
    for (let slot = startMs / SLOT_MS; slot < endMs / SLOT_MS; slot++) {
      const counts = this.#slots.get(slot);
      if (counts !== undefined) addCounts(sum, counts);
    }
  }

  /** Removes the seconds that can no longer be read. */
  expire(nowMs: number): void {
    const oldestSlot = Math.floor(nowMs / SLOT_MS) - KEPT_SLOTS;
    for (const slot of this.#slots.keys()) if (slot < oldestSlot) this.#slots.delete(slot);
  }
}

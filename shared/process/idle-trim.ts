/** CPU usage, as a fraction of a core, up to which a thread counts as idle. An idle manager stays below 0.03. */
const IDLE_RATIO = 0.1;
/**
 * Number of consecutive checks at which a thread must be idle before the first garbage collection, so that a pause
 * between two requests does not trigger one.
 */
const IDLE_CHECKS = 2;
/**
 * Factor by which the required idle time grows before each further garbage collection. A collection costs about 0.1 s
 * of CPU.
 */
const BACKOFF_FACTOR = 4;
const MAX_IDLE_CHECKS = 256;
/** Factor by which idle checks become less frequent after the first garbage collection of an idle period. */
const RESTED_CHECKS = 3;
/** Minimum amount of potentially reclaimable memory that justifies the pause of a collection. */
const MIN_RECLAIMABLE_BYTES = 3 * 2 ** 20;
/**
 * Growth between two checks that indicates a burst of work, even if it used little CPU. An image import is an example.
 * Memory from a burst is released without waiting for the backoff.
 */
const BURST_BYTES = 6 * 2 ** 20;
/**
 * Maximum number of bursts that skip the backoff until the memory stays low after a collection. Under a light but steady
 * load, memory grows back after every collection, which would otherwise cause a pause at every check.
 */
const MAX_BURSTS = 2;
/**
 * Above this live heap size, garbage collection is left to V8, because the pause would delay incoming requests for too
 * long. Garbage adds little to the pause, so a heap that a burst has inflated is collected regardless of its total
 * size.
 */
const MAX_LIVE_BYTES = 96 * 2 ** 20;

/**
 * A measurement of one thread. `busyRatio` is its CPU usage as a fraction of a core. `heldBytes` is the memory that it
 * holds, possibly unused. This exceeds `heapBytes` if it includes buffers.
 */
export type MemorySample = Readonly<{
  busyRatio: number;
  heapBytes: number;
  heldBytes: number;
  /** Number of intervals of the periodic idle check that this sample covers. */
  checks?: number;
}>;

/**
 * The state that is kept between a thread's periodic idle checks:
 * - `collections`: the number of garbage collections since the thread was last busy.
 * - `bursts`: the number of bursts that skipped the backoff since the memory was last near `settledBytes`.
 * - `idleChecks`: the number of consecutive idle checks since the last collection.
 * - `settledBytes`: the memory held after the last collection, or 0 before the first.
 * - `previousBytes`: the memory held at the previous check, or undefined if that check collected.
 * - `liveBytes`: the heap size after the last collection, or undefined before the first.
 */
export type TrimState = Readonly<{
  idleChecks: number;
  collections: number;
  bursts: number;
  settledBytes: number;
  previousBytes: number | undefined;
  liveBytes: number | undefined;
}>;

export const TRIM_START: TrimState = {
  idleChecks: 0,
  collections: 0,
  bursts: 0,
  settledBytes: 0,
  previousBytes: undefined,
  liveBytes: undefined,
};

/** Returns the number of check intervals to sleep before the next check. */
export function checksUntilNext({ collections }: TrimState): number {
  return collections === 0 ? 1 : RESTED_CHECKS;
}

/**
 * Decides whether to run a garbage collection now. The thread must have been idle for long enough, and its memory must
 * have grown since the last collection.
 */
export function decideTrim(
  state: TrimState,
  { busyRatio, heapBytes, heldBytes, checks = 1 }: MemorySample,
): Readonly<{ state: TrimState; collect: boolean }> {
  if (busyRatio > IDLE_RATIO) {
    return { state: { ...state, idleChecks: 0, collections: 0 }, collect: false };
  }
  const { settledBytes } = state;
  const { collections, bursts } = backoffAfter(state, heldBytes);
  const idleChecks = state.idleChecks + checks;
  const due = Math.min(MAX_IDLE_CHECKS, IDLE_CHECKS * BACKOFF_FACTOR ** collections);
  const isWorthTrimming = heldBytes >= settledBytes + MIN_RECLAIMABLE_BYTES;
  const liveBytes = Math.min(state.liveBytes ?? heapBytes, heapBytes);
  if (idleChecks < due || liveBytes > MAX_LIVE_BYTES || !isWorthTrimming) {
    return {
      state: { ...state, idleChecks, collections, bursts, previousBytes: heldBytes },
      collect: false,
    };
  }
  return {
    state: {
      ...state,
      idleChecks: 0,
      collections: collections + 1,
      bursts,
      previousBytes: undefined,
    },
    collect: true,
  };
}

/** Returns the backoff counters after an idle check. A burst resets the backoff. */
function backoffAfter(
  state: TrimState,
  heldBytes: number,
): Pick<TrimState, 'collections' | 'bursts'> {
  const { collections, bursts, settledBytes, previousBytes = settledBytes } = state;
  if (heldBytes - settledBytes < MIN_RECLAIMABLE_BYTES) return { collections, bursts: 0 };
  const isBurst = heldBytes - previousBytes >= BURST_BYTES;
  return isBurst && collections > 0 && bursts < MAX_BURSTS
    ? { collections: 0, bursts: bursts + 1 }
    : { collections, bursts };
}

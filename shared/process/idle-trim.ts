// Decides when a thread releases its unused memory. It does so as soon as a burst of work has ended, and within a budget
// that is proportional to its CPU time. A collection pauses the thread for about 0.1 s.

export const CHECK_MS = 2_000;
/** CPU time between two checks above which a thread is busy. The manager of a small, idle cluster uses about 5 ms. */
const BUSY_CPU_MS = 60;
/** CPU time that earns one collection. This limits collections to about a sixth of the thread's CPU time. */
const CPU_MS_PER_COLLECTION = 500;
/** Number of collections that a thread can save up. It starts with that many. */
const MAX_BUDGET = 5;
/** Minimum amount of potentially reclaimable memory that justifies the pause of a collection. */
const MIN_RECLAIMABLE_BYTES = 3 * 2 ** 20;
/**
 * Above this live heap size, garbage collection is left to V8, because the pause would delay incoming requests for too
 * long. Garbage adds little to the pause, so a heap that a burst has inflated is collected regardless of its total
 * size.
 */
const MAX_LIVE_BYTES = 96 * 2 ** 20;

/** `heldBytes` is the memory that a thread holds, possibly unused. It exceeds `heapBytes` if it includes buffers. */
export type MemoryUsage = Readonly<{ heapBytes: number; heldBytes: number }>;

export type TrimState = Readonly<{
  /** Number of collections that the thread can run now. */
  budget: number;
  isBusy: boolean;
  /** Whether the thread has been busy since the last collection. */
  hasWorked: boolean;
  /** The usage directly after the last collection. */
  settled?: MemoryUsage;
}>;

export const TRIM_START: TrimState = { budget: MAX_BUDGET, isBusy: true, hasWorked: true };

/** Records the CPU time since the previous check. `isAtWork` reports work that uses little CPU on this thread. */
export function afterCheck(state: TrimState, cpuMs: number, isAtWork: boolean): TrimState {
  const isBusy = isAtWork || cpuMs > BUSY_CPU_MS;
  const budget = Math.min(MAX_BUDGET, state.budget + cpuMs / CPU_MS_PER_COLLECTION);
  return { ...state, budget, isBusy, hasWorked: state.hasWorked || isBusy };
}

export function afterCollection(state: TrimState, settled: MemoryUsage): TrimState {
  return { ...state, budget: state.budget - 1, hasWorked: false, settled };
}

/** Reports whether to collect now. `measure` is called only if the answer depends on it. */
export function shouldCollect(state: TrimState, measure: () => MemoryUsage): boolean {
  // The garbage of heartbeats and timers is collected only from a full budget, so that the next burst finds some left.
  if (state.isBusy || state.budget < (state.hasWorked ? 1 : MAX_BUDGET)) return false;
  const { heapBytes, heldBytes } = measure();
  const { settled = { heapBytes, heldBytes: 0 } } = state;
  const liveBytes = Math.min(settled.heapBytes, heapBytes);
  return liveBytes <= MAX_LIVE_BYTES && heldBytes - settled.heldBytes >= MIN_RECLAIMABLE_BYTES;
}

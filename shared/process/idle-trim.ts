// Decides when a thread releases its unused memory. It does so as soon as a burst of work has ended, and within a budget
// that is proportional to its CPU time. This replaces V8's memory reducer, which would repeat every collection twice.

export const CHECK_MS = 2_000;
/** Demand between two checks above which a thread is busy. The manager of a small, idle cluster uses about 5 ms. */
const BUSY_DEMAND_MS = 60;
/** CPU time that earns one collection. This limits collections to at most a sixth of the thread's CPU time. */
const CPU_MS_PER_COLLECTION = 500;
/** Number of collections that a thread can save up. It starts with that many. */
const MAX_BUDGET = 5;
/** Minimum amount of potentially reclaimable memory that justifies the pause of a collection. */
const MIN_RECLAIMABLE_BYTES = 3 * 2 ** 20;
/**
 * Above this live heap size, the pause of a full collection would delay incoming requests for too long. Garbage adds
 * little to the pause, so a heap that a burst has inflated is collected regardless of its total size.
 */
const MAX_LIVE_BYTES = 96 * 2 ** 20;
/**
 * A thread that is never idle or has a large heap collects incrementally instead: at most every `checks` checks, after
 * its heap has grown by the factor `growth`, and not during heavy work.
 */
const INCREMENTAL = { checks: 50, growth: 1.25, maxDemandMs: CHECK_MS / 4 } as const;

/** `heldBytes` is the memory that a thread holds, possibly unused. It exceeds `heapBytes` if it includes buffers. */
export type MemoryUsage = Readonly<{ heapBytes: number; heldBytes: number }>;

/**
 * `cpuMs` is the CPU time since the previous check, and `waitMs` the time spent waiting for a core. `isAtWork` reports work
 * that uses little CPU on this thread.
 */
export type Sample = MemoryUsage & Readonly<{ cpuMs: number; waitMs: number; isAtWork: boolean }>;

/** A full collection pauses the thread for up to about 0.1 s. An incremental one runs between its other tasks. */
export type Collection = 'full' | 'incremental';

export type TrimState = Readonly<{
  /** Number of collections that the thread can run now. */
  budget: number;
  /** Number of consecutive checks since the last collection at which the thread could not pause for a full one. */
  checks: number;
  /** Whether the thread has been busy since the last collection. */
  hasWorked: boolean;
  /** The lowest usage since the last collection. */
  settled: MemoryUsage;
}>;

export const TRIM_START: TrimState = {
  budget: MAX_BUDGET,
  checks: 0,
  hasWorked: true,
  settled: { heapBytes: Infinity, heldBytes: 0 },
};

/** Returns the time in which the thread had work. On an overloaded host, a saturated thread gets little CPU time. */
const demandMs = ({ cpuMs, waitMs }: Sample): number => cpuMs + waitMs;

const isBusy = (sample: Sample): boolean => sample.isAtWork || demandMs(sample) > BUSY_DEMAND_MS;

const canPause = ({ settled }: TrimState, sample: Sample): boolean =>
  !isBusy(sample) && Math.min(settled.heapBytes, sample.heapBytes) <= MAX_LIVE_BYTES;

export function afterCheck(state: TrimState, sample: Sample): TrimState {
  return {
    budget: Math.min(MAX_BUDGET, state.budget + sample.cpuMs / CPU_MS_PER_COLLECTION),
    checks: canPause(state, sample) ? 0 : state.checks + 1,
    hasWorked: state.hasWorked || isBusy(sample),
    settled: {
      heapBytes: Math.min(state.settled.heapBytes, sample.heapBytes),
      heldBytes: Math.min(state.settled.heldBytes, sample.heldBytes),
    },
  };
}

export function afterCollection({ budget }: TrimState, settled: MemoryUsage): TrimState {
  return { budget: budget - 1, checks: 0, hasWorked: false, settled };
}

export function dueCollection(state: TrimState, sample: Sample): Collection | undefined {
  const { budget, checks, hasWorked, settled } = state;
  // The garbage of heartbeats and timers is collected only from a full budget, so that the next burst finds some left.
  if (budget < (hasWorked ? 1 : MAX_BUDGET)) return undefined;
  if (sample.heldBytes - settled.heldBytes < MIN_RECLAIMABLE_BYTES) return undefined;
  if (canPause(state, sample)) return 'full';
  const isDue =
    checks >= INCREMENTAL.checks &&
    sample.heapBytes >= settled.heapBytes * INCREMENTAL.growth &&
    demandMs(sample) <= INCREMENTAL.maxDemandMs;
  return isDue ? 'incremental' : undefined;
}

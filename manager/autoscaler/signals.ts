import type { TaskSample } from '../../shared/gen/shoal/v1/autoscale.ts';
import type { Signal } from '../model/services/scaling.ts';
import type { TaskActivity } from '../scheduling/orchestrator/context.ts';
import type { Windowed } from './types.ts';

/**
 * The offset of each signal, such as CPU or memory, in a sample. A signal that is marked as a level is an instantaneous
 * value. The other signals are rates since the previous sample.
 */
const PLACE: Readonly<Record<Signal, Readonly<{ at: number; isLevel: boolean }>>> = {
  cpu: { at: 2, isLevel: false },
  memory: { at: 3, isLevel: true },
  network: { at: 4, isLevel: false },
  pids: { at: 5, isLevel: true },
  requests: { at: 6, isLevel: false },
  connections: { at: 7, isLevel: false },
};

/** Values per sample: the end time, the duration and the six signals. */
const STRIDE = 8;
/**
 * Capacity of the ring buffer. It covers the longest window at one sample per second, plus some samples that arrive
 * early.
 */
const SLOTS = 24;

export type Windows = Readonly<{ stableMs: number; fastMs: number }>;

/** A task's activity covers only its last few samples, because a worker can have just taken or finished a job. */
const ACTIVITY: Windows = { stableMs: 4_000, fastMs: 0 };

const NOTHING: Windowed = { stable: undefined, fast: undefined };

/**
 * A ring buffer of one task's recent samples, timed by the leader's monotonic clock. A restarted task is a new task
 * with its own buffer, so rates never span a restart.
 */
export class SampleRing {
  readonly #values = new Float64Array(SLOTS * STRIDE);
  #next = 0;
  #count = 0;
  #lastEndMs = Number.NEGATIVE_INFINITY;
  #openConnections: number | undefined;

  /** Adds a sample taken at the monotonic time `endMs`. Samples that are not newer than the last one are ignored. */
  add(sample: TaskSample, endMs: number): void {
    if (endMs <= this.#lastEndMs) return;
    this.#lastEndMs = endMs;
    this.#openConnections = sample.openConnections;
    const values = this.#values;
    const at = this.#next * STRIDE;
    values[at] = endMs;
    values[at + 1] = sample.windowMs;
    values[at + PLACE.cpu.at] = plausibleOrNaN(sample.cpuCores);
    values[at + PLACE.memory.at] = plausibleOrNaN(sample.memoryBytes);
    values[at + PLACE.network.at] = plausibleOrNaN(sample.networkBytes);
    values[at + PLACE.pids.at] = plausibleOrNaN(sample.pids);
    values[at + PLACE.requests.at] = plausibleOrNaN(sample.requests);
    values[at + PLACE.connections.at] = plausibleOrNaN(sample.connections);
    this.#next = (this.#next + 1) % SLOTS;
    this.#count = Math.min(SLOTS, this.#count + 1);
  }

  /** Returns the task's current activity, or undefined if it has no recent sample that began after `sinceMs`. */
  activity(nowMs: number, sinceMs: number): TaskActivity | undefined {
    const cpuCores = this.windowed('cpu', nowMs, ACTIVITY, sinceMs).stable;
    return cpuCores === undefined ? undefined : { cpuCores, connections: this.#openConnections };
  }

  /**
   * Returns the means over the stable and fast windows that end at `nowMs`. Rates are weighted by their overlap with
   * the window. Samples that began before `sinceMs`, when the task became ready, are ignored because they measure
   * startup rather than load.
   */
  windowed(
    signal: Signal,
    nowMs: number,
    { stableMs, fastMs }: Windows,
    sinceMs: number,
  ): Windowed {
    const { at, isLevel } = PLACE[signal];
    const values = this.#values;
    const stableFromMs = nowMs - stableMs;
    const fastFromMs = nowMs - fastMs;
    let stableSum = 0;
    let stableWeight = 0;
    let fastSum = 0;
    let fastWeight = 0;
    for (let left = this.#count, slot = this.#next; left > 0; left--) {
      slot = (slot === 0 ? SLOTS : slot) - 1;
      const base = slot * STRIDE;
      const endMs = values[base] as number;
      if (endMs <= stableFromMs) break;
      const value = values[base + at] as number;
      if (Number.isNaN(value)) continue;
      const startMs = isLevel ? endMs : endMs - (values[base + 1] as number);
      if (startMs < sinceMs) continue;
      const weight = isLevel ? 1 : endMs - Math.max(startMs, stableFromMs);
      stableSum += value * weight;
      stableWeight += weight;
      if (endMs <= fastFromMs) continue;
      const shortWeight = isLevel ? 1 : endMs - Math.max(startMs, fastFromMs);
      fastSum += value * shortWeight;
      fastWeight += shortWeight;
    }
    if (stableWeight === 0) return NOTHING;
    return {
      stable: rounded(stableSum / stableWeight),
      fast: fastWeight === 0 ? undefined : rounded(fastSum / fastWeight),
    };
  }
}

/** Maximum plausible value (an exbibyte). Larger values could make sums and reported figures overflow to infinity. */
const MAX_VALUE = 2 ** 60;

/** Rounds to six decimal places, because decision inputs are stored as text and further digits are noise. */
function rounded(mean: number): number {
  return Math.round(mean * 1e6) / 1e6;
}

/** Returns NaN for a missing or implausible value. */
function plausibleOrNaN(value: number | undefined): number {
  return value !== undefined && value >= 0 && value <= MAX_VALUE ? value : Number.NaN;
}

import type { LoadSamples } from '../../shared/gen/shoal/v1/advice.ts';
import type { MetricReading } from '../../shared/gen/shoal/v1/autoscale.ts';

const INTERVAL_MS = 5_000;
/** Number of intervals that are kept, which covers half an hour. */
const CAPACITY = 360;

type MetricRings = Readonly<{ values: Float32Array; loads: Float32Array }>;

/**
 * The recent readings of one autoscaled service, for charts. It keeps the first decision's readings in each interval,
 * in ring buffers of 1.4 kB each. It exists only in the leader's memory.
 */
export class LoadHistory {
  readonly #replicas = emptyRing();
  readonly #metrics = new Map<string, MetricRings>();
  /** The numbers of the first and the latest interval, counted on the monotonic clock. */
  #first: number | undefined;
  #latest = Number.NEGATIVE_INFINITY;

  add(monotonicMs: number, replicas: number, readings: readonly MetricReading[]): void {
    const interval = Math.floor(monotonicMs / INTERVAL_MS);
    if (interval <= this.#latest) return;
    this.#first ??= interval;
    for (const name of this.#metrics.keys()) {
      if (!readings.some((reading) => reading.name === name)) this.#metrics.delete(name);
    }
    // Intervals without a decision become gaps.
    const skippedFrom = Math.max(this.#latest + 1, this.#first, interval - CAPACITY);
    for (let skipped = skippedFrom; skipped < interval; skipped++) this.#clear(skipped % CAPACITY);
    this.#latest = interval;
    const index = interval % CAPACITY;
    this.#replicas[index] = replicas;
    for (const { name, value, target, ratio } of readings) {
      const rings = this.#metrics.get(name) ?? { values: emptyRing(), loads: emptyRing() };
      this.#metrics.set(name, rings);
      rings.values[index] = value ?? Number.NaN;
      // A service at zero replicas has no ratio. Its load is then relative to the capacity of one task.
      rings.loads[index] = value === undefined ? Number.NaN : (ratio ?? value / target);
    }
  }

  /** Returns the samples with wall-clock times. The arguments are the current time on both clocks. */
  samples(nowMs: number, monotonicMs: number): LoadSamples | undefined {
    if (this.#first === undefined) return undefined;
    const first = Math.max(this.#first, this.#latest - CAPACITY + 1);
    const inOrder = (ring: Float32Array) =>
      Array.from(
        { length: this.#latest - first + 1 },
        (_, offset) => ring[(first + offset) % CAPACITY] ?? Number.NaN,
      );
    return {
      startAtMs: Math.round(nowMs - monotonicMs + first * INTERVAL_MS),
      intervalMs: INTERVAL_MS,
      replicas: inOrder(this.#replicas),
      metrics: [...this.#metrics].map(([name, { values, loads }]) => ({
        name,
        values: inOrder(values),
        loads: inOrder(loads),
      })),
    };
  }

  #clear(index: number): void {
    this.#replicas[index] = Number.NaN;
    for (const { values, loads } of this.#metrics.values()) {
      values[index] = Number.NaN;
      loads[index] = Number.NaN;
    }
  }
}

function emptyRing(): Float32Array {
  return new Float32Array(CAPACITY).fill(Number.NaN);
}

import { METRIC_WINDOW_MS } from '../../../shared/model/autoscale/autoscale.ts';
import type { ExternalReading } from '../sources.ts';
import type { QueueFacts } from '../types.ts';

/** A reading is stale after this long, which is five polling intervals. */
export const STALE_AFTER_MS = 10_000;

/**
 * Determines whether readings are averaged. A queue's length is used as is. A gauge (Prometheus or HTTP) is noisy, so
 * it is averaged.
 */
export type ReadingKind = 'queue' | 'gauge';

/** The result of one read. */
export type Measurement = Readonly<{ value: number }> & QueueFacts;

/** Holds one metric's readings within the stable window. Times are monotonic. */
export class Readings {
  readonly #kind: ReadingKind;
  #values: (Measurement & { atMs: number })[] = [];
  #failures = 0;
  #error = '';

  constructor(kind: ReadingKind) {
    this.#kind = kind;
  }

  get failures(): number {
    return this.#failures;
  }

  add(measurement: Measurement, atMs: number): void {
    this.#failures = 0;
    const kept = this.#kind === 'queue' ? [] : this.#values;
    this.#values = kept.filter((earlier) => atMs - earlier.atMs < METRIC_WINDOW_MS);
    this.#values.push({ ...measurement, atMs });
  }

  fail(error: string): void {
    this.#failures += 1;
    this.#error = error;
  }

  /**
   * Returns the current reading, or undefined before the first. A failure hides earlier values, which may be outdated.
   */
  latest(nowMs: number): ExternalReading | undefined {
    if (this.#failures > 0) return { kind: 'error', error: this.#error, failures: this.#failures };
    const last = this.#values.at(-1);
    if (last === undefined) return undefined;
    const ageMs = nowMs - last.atMs;
    if (ageMs > STALE_AFTER_MS) {
      const error = `the last reading is ${Math.round(ageMs / 1_000)} s old`;
      return { kind: 'error', error, failures: 1 };
    }
    const inWindow = this.#values.filter(({ atMs }) => nowMs - atMs < METRIC_WINDOW_MS);
    const sum = inWindow.reduce((total, { value }) => total + value, 0);
    const { atMs: _, value: fast, ...facts } = last;
    return { kind: 'value', value: { stable: sum / inWindow.length, fast }, ...facts };
  }
}

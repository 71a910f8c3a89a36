import type { Clock, Timer } from '../../../shared/clock.ts';

const SAMPLES = 4;
/** A lag below this is normal for a thread that keeps up. */
const MIN_LAG_MS = 100;
/** With this lag, agents time out before their session opens. A single such sample therefore counts. */
export const SEVERE_LAG_MS = 400;

/**
 * Measures how long work waits for this thread, as the delay of its timers. The stall-aware clock
 * compensates for a thread that stops. This class detects a thread that keeps running, but slowly.
 */
export class ThreadLag {
  readonly #clock: Clock;
  #samples: number[] = [];
  #timer: Timer | undefined;
  /** The longest delay of a timer since the last sample. */
  #lateMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The current lag, or 0 if the thread keeps up. One moderately slow turn does not count. */
  get lagMs(): number {
    const latestMs = this.#samples.at(-1) ?? 0;
    const sustainedMs = this.#samples.toSorted((a, b) => b - a)[1] ?? 0;
    const lagMs = Math.max(sustainedMs, latestMs >= SEVERE_LAG_MS ? latestMs : 0);
    return lagMs >= MIN_LAG_MS ? lagMs : 0;
  }

  /** Sets a timer whose delay counts toward the next sample. */
  after(delayMs: number, fn: () => void): Timer {
    const dueMs = this.#clock.monotonicMs() + delayMs;
    return this.#clock.after(delayMs, () => {
      this.#lateMs = Math.max(this.#lateMs, this.#clock.monotonicMs() - dueMs);
      fn();
    });
  }

  /** Takes a sample, and starts measuring one whole turn of the event loop for the next sample. */
  sample(): void {
    this.#samples = [...this.#samples.slice(1 - SAMPLES), this.#lateMs];
    this.#lateMs = 0;
    this.#timer ??= this.after(1, () => {
      this.#timer = undefined;
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }
}

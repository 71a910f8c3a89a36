import type { Clock, Timer } from '../../shared/clock.ts';

const SAMPLES = 4;
/** A lag below this is normal for a thread that keeps up. */
const MIN_LAG_MS = 100;
/** A single sample above this counts, because such turns leave no time to wait for a second sample. */
const SEVERE_LAG_MS = 400;

/**
 * Measures how long work waits for this thread, as the delay of a timer that is due immediately. The stall-aware clock
 * compensates for a thread that stops. This class detects a thread that keeps running, but slowly.
 */
export class ThreadLag {
  readonly #clock: Clock;
  #samples: number[] = [];
  #timer: Timer | undefined;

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

  /** Takes a sample, unless one is in progress. */
  sample(): void {
    const startMs = this.#clock.monotonicMs();
    this.#timer ??= this.#clock.after(1, () => {
      this.#timer = undefined;
      this.#samples = [...this.#samples.slice(1 - SAMPLES), this.#clock.monotonicMs() - startMs];
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }
}

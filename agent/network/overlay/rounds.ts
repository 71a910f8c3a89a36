import type { Clock, Timer } from '../../../shared/clock.ts';

/**
 * Runs a job on request, never concurrently. Each run is called a round, and requests that arrive close together share
 * one.
 */
export class RoundScheduler {
  readonly #clock: Clock;
  readonly #work: () => Promise<void>;
  #timer: { timer: Timer; dueMs: number } | undefined;
  #running: Promise<void> | undefined;
  #pending: number | undefined;

  /** `work` must not reject. */
  constructor(clock: Clock, work: () => Promise<void>) {
    this.#clock = clock;
    this.#work = work;
  }

  /**
   * Requests a run of the scheduled job that starts after this call, within `delayMs` from now or from the end of the
   * run in progress.
   */
  request(delayMs: number): void {
    if (this.#running !== undefined) {
      this.#pending = Math.min(this.#pending ?? delayMs, delayMs);
      return;
    }
    const dueMs = this.#clock.monotonicMs() + delayMs;
    if (this.#timer !== undefined) {
      if (this.#timer.dueMs <= dueMs) return;
      this.#timer.timer.cancel();
    }
    const timer = this.#clock.after(delayMs, () => {
      this.#timer = undefined;
      this.#running = this.#work().finally(() => {
        this.#running = undefined;
        const pending = this.#pending;
        this.#pending = undefined;
        if (pending !== undefined) this.request(pending);
      });
    });
    this.#timer = { timer, dueMs };
  }

  /** Cancels requested runs of the scheduled job and waits for the run in progress. */
  async stop(): Promise<void> {
    this.#timer?.timer.cancel();
    this.#timer = undefined;
    this.#pending = undefined;
    await this.#running;
  }
}

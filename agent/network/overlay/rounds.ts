import type { Clock, Timer } from '../../../shared/clock.ts';

/** Runs a job on request, one round at a time. Requests that arrive close together share a round. */
export class Rounds {
  readonly #clock: Clock;
  readonly #work: () => Promise<void>;
  #timer: { timer: Timer; dueMs: number } | undefined;
  #running: Promise<void> | undefined;
  #again: number | undefined;

  /** `work` must not reject. */
  constructor(clock: Clock, work: () => Promise<void>) {
    this.#clock = clock;
    this.#work = work;
  }

  /** Requests a round that starts after this call, within `delayMs` from now or from the end of the running round. */
  ask(delayMs: number): void {
    if (this.#running !== undefined) {
      this.#again = Math.min(this.#again ?? delayMs, delayMs);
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
        const again = this.#again;
        this.#again = undefined;
        if (again !== undefined) this.ask(again);
      });
    });
    this.#timer = { timer, dueMs };
  }

  /** Cancels requested rounds and waits for the running one. */
  async end(): Promise<void> {
    this.#timer?.timer.cancel();
    this.#timer = undefined;
    this.#again = undefined;
    await this.#running;
  }
}

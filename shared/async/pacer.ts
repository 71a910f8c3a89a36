import type { Clock, Timer } from '../clock.ts';

/** Number of jobs that start immediately after a quiet period. A small cluster never exceeds it. */
const BURST = 16;
const JOBS_PER_TICK = 4;
const MIN_TICK_MS = 10;
/** Limits the pause after a stall, so that a thread that is always busy still starts jobs. */
const MAX_TICK_MS = 100;

/**
 * Starts CPU-intensive jobs a few at a time, so that a surge of them leaves about half of the thread for other work.
 * Jobs start on a timer. If the timer fires late, the thread was busy, and the next pause is longer by the same time.
 *
 * The pacer does not wait for jobs to finish, so a job that depends on a slow peer cannot delay the others.
 */
export class Pacer {
  readonly #clock: Clock;
  readonly #startNext: () => boolean;
  #budget = BURST;
  #tick: Timer | undefined;

  /** `startNext` starts one job from the caller's queue, or returns false if the queue is empty. */
  constructor(clock: Clock, startNext: () => boolean) {
    this.#clock = clock;
    this.#startNext = startNext;
  }

  /** Starts the queued jobs that the budget allows. Call it after adding a job to the queue. */
  poll(): void {
    if (this.#startJobs()) this.#tick ??= this.#nextTick(MIN_TICK_MS);
  }

  #startJobs(): boolean {
    const budget = this.#budget;
    while (this.#budget > 0 && this.#startNext()) this.#budget--;
    return this.#budget < budget;
  }

  #nextTick(pauseMs: number): Timer {
    const dueMs = this.#clock.monotonicMs() + pauseMs;
    return this.#clock.after(pauseMs, () => {
      const lateMs = Math.max(0, this.#clock.monotonicMs() - dueMs);
      this.#budget = Math.min(BURST, this.#budget + JOBS_PER_TICK);
      this.#startJobs();
      const nextPauseMs = Math.min(MAX_TICK_MS, MIN_TICK_MS + lateMs);
      this.#tick = this.#budget < BURST ? this.#nextTick(nextPauseMs) : undefined;
    });
  }
}

import type { Clock, Timer } from '../../shared/clock.ts';

/** Simulates the clock of a thread that stalls. Timers that become due during a stall fire when it ends. */
export class StallingClock implements Clock {
  readonly #clock: Clock;
  #stalledUntilMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  now(): number {
    return this.#clock.now();
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs();
  }

  /** Stalls the thread for `durationMs`, starting now. */
  stall(durationMs: number): void {
    const untilMs = this.monotonicMs() + durationMs;
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, untilMs);
  }

  after(delayMs: number, fn: () => void): Timer {
    let timer: Timer;
    const wake = () => {
      const leftMs = this.#stalledUntilMs - this.monotonicMs();
      if (leftMs <= 0) fn();
      else timer = this.#clock.after(leftMs, wake);
    };
    timer = this.#clock.after(delayMs, wake);
    return { cancel: () => timer.cancel() };
  }

  /** Simulates incoming I/O. As in Node, `fn` runs after a stall ends and after the timers that are due by then. */
  read(fn: () => void): void {
    const leftMs = this.#stalledUntilMs - this.monotonicMs();
    if (leftMs < 0) fn();
    else this.#clock.after(leftMs + 1, () => this.read(fn));
  }
}

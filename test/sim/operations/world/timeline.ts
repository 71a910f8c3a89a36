import type { Clock, Timer } from '../../../../shared/clock.ts';
import { VirtualClock } from '../../clock.ts';

const MAX_EVENTS = 2_000_000;

/** A virtual clock for asynchronous code. Promises settle after each event. */
export class Timeline implements Clock {
  readonly #clock = new VirtualClock(MAX_EVENTS);
  readonly #stepListeners = new Set<(byMs: number) => void>();
  #offsetMs = 0;

  now(): number {
    return Math.floor(this.#clock.now()) + this.#offsetMs;
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs();
  }

  after(delayMs: number, fn: () => void): Timer {
    return this.#clock.after(delayMs, fn);
  }

  onStep(fn: (byMs: number) => void): () => void {
    this.#stepListeners.add(fn);
    return () => this.#stepListeners.delete(fn);
  }

  /** Steps the wall clock. Timers are not affected. */
  step(byMs: number): void {
    this.#offsetMs += byMs;
    for (const listener of [...this.#stepListeners]) listener(byMs);
  }

  /** Runs events for `durationMs`, or until `isDone` returns true. Returns whether it did. */
  async run(durationMs: number, isDone: () => boolean): Promise<boolean> {
    let isOver = false;
    const end = this.#clock.after(durationMs, () => {
      isOver = true;
    });
    await drainMicrotasks();
    do await drainMicrotasks();
    while (!isOver && !isDone() && this.#clock.step());
    end.cancel();
    return !isOver;
  }
}

/** A nextTick that is scheduled from a microtask runs after all microtasks, without a turn of the event loop. */
function drainMicrotasks(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve));
}

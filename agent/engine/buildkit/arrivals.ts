import type { Clock } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';

/** A client's calls and connections belong together by an id, and come in any order. */
const WITHIN_MS = 15_000;

/** Things by an id, and those who wait for one that has not come yet. */
export class Arrivals<T> {
  readonly #clock: Clock;
  readonly #missing: (id: string) => string;
  readonly #present = new Map<string, T>();
  readonly #waiting = new Set<() => void>();

  /** `missing` says why a wait has failed. */
  constructor(clock: Clock, missing: (id: string) => string) {
    this.#clock = clock;
    this.#missing = missing;
  }

  /** A later one with the same id takes its place. */
  add(id: string, value: T): void {
    this.#present.set(id, value);
    for (const wake of [...this.#waiting]) wake();
  }

  /** Unless another one has taken its place. */
  remove(id: string, value: T): void {
    if (this.#present.get(id) === value) this.#present.delete(id);
  }

  get(id: string): T | undefined {
    return this.#present.get(id);
  }

  /** Waits for it a little. Throws `not-found` when it does not come, the signal's reason when that aborts. */
  wait(id: string, signal: AbortSignal): Promise<T> {
    const present = this.#present.get(id);
    if (present !== undefined && !signal.aborted) return Promise.resolve(present);
    return new Promise((resolve, reject) => {
      const settle = () => {
        timer.cancel();
        signal.removeEventListener('abort', look);
        this.#waiting.delete(look);
      };
      const look = () => {
        const value = this.#present.get(id);
        if (signal.aborted) reject(signal.reason);
        else if (value !== undefined) resolve(value);
        else return;
        settle();
      };
      const timer = this.#clock.after(WITHIN_MS, () => {
        settle();
        reject(new ShoalError('not-found', this.#missing(id)));
      });
      this.#waiting.add(look);
      signal.addEventListener('abort', look);
      look();
    });
  }
}

import type { Clock } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';

/** Timeout for an entry to arrive. A client's related calls and connections share an id and can arrive in any order. */
const TIMEOUT_MS = 15_000;

/** A map by id in which callers can wait for an entry that has not been added yet. */
export class WaitableMap<T> {
  readonly #clock: Clock;
  readonly #missing: (id: string) => string;
  readonly #present = new Map<string, T>();
  readonly #waiting = new Set<() => void>();

  /** `missing` returns the error message for a wait that timed out. */
  constructor(clock: Clock, missing: (id: string) => string) {
    this.#clock = clock;
    this.#missing = missing;
  }

  /** Adds an entry, replacing any entry with the same id. */
  add(id: string, value: T): void {
    this.#present.set(id, value);
    for (const wake of [...this.#waiting]) wake();
  }

  /** Removes the entry unless another value has replaced it. */
  remove(id: string, value: T): void {
    if (this.#present.get(id) === value) this.#present.delete(id);
  }

  get(id: string): T | undefined {
    return this.#present.get(id);
  }

  /**
   * Returns the entry, waiting briefly if necessary. Throws `not-found` on timeout, or the signal's reason if it
   * aborts.
   */
  wait(id: string, signal: AbortSignal): Promise<T> {
    const present = this.#present.get(id);
    if (present !== undefined && !signal.aborted) return Promise.resolve(present);
    return new Promise((resolve, reject) => {
      const settle = () => {
        timer.cancel();
        signal.removeEventListener('abort', check);
        this.#waiting.delete(check);
      };
      const check = () => {
        const value = this.#present.get(id);
        if (signal.aborted) reject(signal.reason);
        else if (value !== undefined) resolve(value);
        else return;
        settle();
      };
      const timer = this.#clock.after(TIMEOUT_MS, () => {
        settle();
        reject(new ShoalError('not-found', this.#missing(id)));
      });
      this.#waiting.add(check);
      signal.addEventListener('abort', check);
      check();
    });
  }
}

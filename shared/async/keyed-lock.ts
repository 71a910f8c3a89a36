import { Limiter } from './limiter.ts';

/** Runs the operations with the same key one at a time, in order. A key uses no memory while it has no operation. */
export class KeyedLock {
  readonly #locks = new Map<string, Limiter>();

  /** Reports whether an operation with this key is running or waiting. */
  isBusy(key: string): boolean {
    return this.#locks.get(key)?.busy === true;
  }

  /** Like `Limiter.run`. */
  async run<T>(key: string, work: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    const lock = this.#locks.get(key) ?? new Limiter(1);
    this.#locks.set(key, lock);
    try {
      return await lock.run(work, signal);
    } finally {
      if (!lock.busy && this.#locks.get(key) === lock) this.#locks.delete(key);
    }
  }
}

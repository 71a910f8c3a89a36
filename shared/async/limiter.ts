/** Limits the number of concurrent operations to `limit`. Further operations wait in an unbounded FIFO queue. */
export class Limiter {
  readonly #limit: number;
  readonly #waiting: Array<() => void> = [];
  #running = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  get busy(): boolean {
    return this.#running > 0;
  }

  /** Whether a new operation would have to wait. */
  get isFull(): boolean {
    return this.#running >= this.#limit;
  }

  /**
   * Runs `work` when a slot is free. Rejects with the signal's reason if it aborts during the wait. Once started,
   * `work` must handle the signal itself.
   */
  async run<T>(work: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    await this.#acquire(signal);
    try {
      return await work();
    } finally {
      const next = this.#waiting.shift();
      // Hand the slot directly to the next waiter, so that a new caller cannot take it first.
      if (next === undefined) this.#running -= 1;
      else next();
    }
  }

  #acquire(signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted();
    if (this.#running < this.#limit) {
      this.#running += 1;
      return Promise.resolve();
    }
    return new Promise((resolve, reject) => {
      const go = () => {
        signal?.removeEventListener('abort', onAbort);
        resolve();
      };
      const onAbort = () => {
        this.#waiting.splice(this.#waiting.indexOf(go), 1);
        reject(signal?.reason);
      };
      this.#waiting.push(go);
      signal?.addEventListener('abort', onAbort, { once: true });
    });
  }
}

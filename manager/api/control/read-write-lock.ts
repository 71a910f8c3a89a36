import { ShoalError } from '../../../shared/errors.ts';

type Waiter = { readonly isExclusive: boolean; readonly start: () => void };

/**
 * A FIFO readers-writer lock for control requests.
 *
 * Some requests check several objects before they write one, for example that a port is free or a network is unused.
 * These requests call `exclusive`, because versions only protect the written object. A request that only must not
 * overlap with such a request calls `shared`, so that concurrent writes can share a Raft round.
 */
export class ReadWriteLock {
  readonly #maxWaiting: number;
  readonly #waiting: Waiter[] = [];
  #holders = 0;
  #isHeldExclusively = false;

  constructor(maxWaiting = 1024) {
    this.#maxWaiting = maxWaiting;
  }

  /**
   * Runs `fn` under the exclusive lock. Throws ShoalError `resource-exhausted` if the queue is full, or the signal's
   * reason if the signal aborts before `fn` starts.
   */
  exclusive<T>(fn: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    return this.#run(true, fn, signal);
  }

  /** Like `exclusive`, but runs `fn` under the shared lock. */
  shared<T>(fn: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    return this.#run(false, fn, signal);
  }

  async #run<T>(isExclusive: boolean, fn: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    if (this.#waiting.length >= this.#maxWaiting) {
      throw new ShoalError(
        'resource-exhausted',
        `too many pending changes (${this.#waiting.length}): try again later`,
      );
    }
    await new Promise<void>((start) => {
      this.#waiting.push({ isExclusive, start });
      this.#admit();
    });
    try {
      signal?.throwIfAborted();
      return await fn();
    } finally {
      this.#holders -= 1;
      this.#admit();
    }
  }

  /** Grants the lock in strict arrival order, so that shared requests cannot starve an exclusive one. */
  #admit(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (this.#holders > 0 && (next.isExclusive || this.#isHeldExclusively)) return;
      this.#waiting.shift();
      this.#holders += 1;
      this.#isHeldExclusively = next.isExclusive;
      next.start();
    }
  }
}

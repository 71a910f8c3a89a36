import { ShoalError } from '../../shared/errors.ts';

type Turn = { readonly isAlone: boolean; readonly start: () => void };

/**
 * A FIFO readers-writer lock for control requests.
 *
 * A request that checks several objects before it writes one (for example, that a port is free or a network is unused)
 * takes the lock exclusively with `alone`, because versions only protect the written object. A request that only needs
 * to exclude those takes the shared lock with `together`, so that concurrent writes can share a Raft round.
 */
export class Turns {
  readonly #maxWaiting: number;
  readonly #waiting: Turn[] = [];
  #inside = 0;
  #isAloneInside = false;

  constructor(maxWaiting = 1024) {
    this.#maxWaiting = maxWaiting;
  }

  /**
   * Runs `fn` under the exclusive lock. Throws ShoalError `resource-exhausted` if the queue is full, or the signal's
   * reason if the signal aborts before `fn` starts.
   */
  alone<T>(fn: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    return this.#run(true, fn, signal);
  }

  /** Like `alone`, but runs `fn` under the shared lock. */
  together<T>(fn: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    return this.#run(false, fn, signal);
  }

  async #run<T>(isAlone: boolean, fn: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    if (this.#waiting.length >= this.#maxWaiting) {
      throw new ShoalError(
        'resource-exhausted',
        `too many pending changes (${this.#waiting.length}): try again later`,
      );
    }
    await new Promise<void>((start) => {
      this.#waiting.push({ isAlone, start });
      this.#letIn();
    });
    try {
      signal?.throwIfAborted();
      return await fn();
    } finally {
      this.#inside -= 1;
      this.#letIn();
    }
  }

  /** Grants the lock in strict arrival order, so that shared requests cannot starve an exclusive one. */
  #letIn(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (this.#inside > 0 && (next.isAlone || this.#isAloneInside)) return;
      this.#waiting.shift();
      this.#inside += 1;
      this.#isAloneInside = next.isAlone;
      next.start();
    }
  }
}

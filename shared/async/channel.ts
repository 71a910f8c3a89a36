/**
 * A bounded queue with multiple producers and one consumer. When it is full, `push` waits and `offer` rejects the item.
 * Queued items can still be read after `close` or `fail`, but they are discarded if the signal aborts.
 */
export class Channel<T> implements AsyncIterable<T> {
  readonly #capacity: number;
  #items: T[] = [];
  #spaceWaiters: (() => void)[] = [];
  #wake: (() => void) | undefined;
  #isClosed = false;
  #error: unknown;

  constructor(capacity: number, signal?: AbortSignal) {
    this.#capacity = capacity;
    if (signal?.aborted) this.#cancel();
    else signal?.addEventListener('abort', () => this.#cancel(), { once: true });
  }

  get isFull(): boolean {
    return this.#items.length >= this.#capacity;
  }

  /** Adds an item without waiting. Returns false and drops the item if the channel is full or closed. */
  offer(item: T): boolean {
    if (this.#isClosed || this.isFull) return false;
    this.#items.push(item);
    this.#wake?.();
    return true;
  }

  /** Adds an item, waiting for capacity if necessary. Returns false and drops the item if the channel is closed. */
  async push(item: T): Promise<boolean> {
    while (this.isFull && !this.#isClosed) {
      await new Promise<void>((resolve) => this.#spaceWaiters.push(resolve));
    }
    return this.offer(item);
  }

  /** Pushes all items of a source until it ends or the channel closes. Rejects if the source fails. */
  async take(source: AsyncIterable<T>): Promise<void> {
    for await (const item of source) if (!(await this.push(item))) return;
  }

  close(): void {
    this.#isClosed = true;
    this.#wake?.();
    for (const wake of this.#spaceWaiters.splice(0)) wake();
  }

  /** Closes the channel. The consumer gets `error` after the last queued item. */
  fail(error: unknown): void {
    if (this.#isClosed) return;
    this.#error = error;
    this.close();
  }

  /** Yields the items to the single consumer. Exiting the loop closes the channel. */
  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> {
    try {
      for (;;) {
        if (this.#items.length > 0) {
          const item = this.#items.shift() as T;
          this.#spaceWaiters.shift()?.();
          yield item;
        } else if (this.#isClosed) {
          if (this.#error !== undefined) throw this.#error;
          return;
        } else {
          await new Promise<void>((resolve) => {
            this.#wake = resolve;
          });
          this.#wake = undefined;
        }
      }
    } finally {
      this.#cancel();
    }
  }

  #cancel(): void {
    this.#items = [];
    this.#error = undefined;
    this.close();
  }
}

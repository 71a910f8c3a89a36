/**
 * Delivers events to multiple listeners, each with its own bounded queue. When a listener's queue is full, its events
 * are replaced by a single `overflow` event, and the listener must reload the full state.
 */
export class Broadcast<T> {
  readonly #overflow: T;
  readonly #limit: number;
  readonly #listeners = new Set<Listener<T>>();

  constructor(overflow: T, limit = 4096) {
    this.#overflow = overflow;
    this.#limit = limit;
  }

  emit(event: T): void {
    for (const listener of this.#listeners) {
      if (listener.line.length >= this.#limit) listener.line = [this.#overflow];
      else listener.line.push(event);
      listener.wake();
    }
  }

  /** Returns all events emitted after this call, including those before the first read. Ends when `signal` aborts. */
  listen(signal: AbortSignal): AsyncIterable<T> {
    const listener: Listener<T> = { line: [], wake: () => undefined };
    this.#listeners.add(listener);
    const stop = () => {
      this.#listeners.delete(listener);
      listener.wake();
    };
    if (signal.aborted) stop();
    else signal.addEventListener('abort', stop, { once: true });
    const listeners = this.#listeners;
    return {
      async *[Symbol.asyncIterator]() {
        try {
          while (!signal.aborted) {
            const event = listener.line.shift();
            if (event !== undefined) {
              yield event;
              continue;
            }
            await new Promise<void>((resolve) => {
              listener.wake = resolve;
            });
          }
        } finally {
          signal.removeEventListener('abort', stop);
          listeners.delete(listener);
        }
      },
    };
  }
}

type Listener<T> = { line: T[]; wake: () => void };

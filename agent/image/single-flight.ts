/** Deduplicates concurrent work by key, like Go's singleflight. The work is cancelled when its last caller cancels. */
export class SingleFlight<T> {
  readonly #running = new Map<
    string,
    { result: Promise<T>; wanted: number; giveUp: AbortController }
  >();

  async run(
    key: string,
    work: (signal: AbortSignal) => Promise<T>,
    signal: AbortSignal,
  ): Promise<T> {
    signal.throwIfAborted();
    const running = this.#running.get(key) ?? this.#begin(key, work);
    running.wanted += 1;
    const left = Promise.withResolvers<never>();
    const leave = () => left.reject(signal.reason);
    signal.addEventListener('abort', leave, { once: true });
    try {
      return await Promise.race([running.result, left.promise]);
    } finally {
      signal.removeEventListener('abort', leave);
      running.wanted -= 1;
      if (running.wanted === 0) {
        // Later callers must start new work instead of joining the cancelled one.
        if (this.#running.get(key) === running) this.#running.delete(key);
        running.giveUp.abort(signal.reason);
      }
    }
  }

  #begin(key: string, work: (signal: AbortSignal) => Promise<T>) {
    const controller = new AbortController();
    const running = { result: work(controller.signal), wanted: 0, giveUp: controller };
    this.#running.set(key, running);
    running.result
      .catch(() => undefined)
      .finally(() => {
        if (this.#running.get(key) === running) this.#running.delete(key);
      });
    return running;
  }
}

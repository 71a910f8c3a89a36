type Batch = { running: Promise<void>; next: Promise<void> | undefined };

/**
 * Lets concurrent callers share a disk sync (group commit). A sync that is already running may have missed the caller's write, so
 * all callers that arrive during it share the next one.
 */
export class SyncBatches {
  readonly #batches = new Map<string, Batch>();

  /** Resolves when a sync for `key` that started after this call has finished. */
  run(key: string, sync: () => Promise<void>): Promise<void> {
    const batch = this.#batches.get(key);
    if (batch === undefined) return this.#start(key, sync);
    const start = () => this.#start(key, sync);
    batch.next ??= batch.running.then(start, start);
    return batch.next;
  }

  #start(key: string, sync: () => Promise<void>): Promise<void> {
    const running = sync().finally(() => {
      if (batch.next === undefined) this.#batches.delete(key);
    });
    const batch: Batch = { running, next: undefined };
    this.#batches.set(key, batch);
    return running;
  }
}

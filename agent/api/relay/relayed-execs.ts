import type { TaskContainer } from '../../../shared/gen/shoal/v1/control.ts';

/** Maximum number of relayed execs to track. A host keeps the same number of local execs. */
const MAX_ENTRIES = 1_024;

type Entry = { readonly place: TaskContainer; readers: number };

/**
 * Tracks the node of each exec that was created through this host. When full, it evicts the oldest exec that has no
 * attached client.
 */
export class RelayedExecs {
  readonly #entries = new Map<string, Entry>();

  add(id: string, location: TaskContainer): void {
    if (this.#entries.size >= MAX_ENTRIES) this.#evictOne();
    this.#entries.set(id, { place: location, readers: 0 });
  }

  locationOf(id: string): TaskContainer | undefined {
    return this.#entries.get(id)?.place;
  }

  /** Protects an exec from eviction until the returned function is called. */
  hold(id: string): () => void {
    const entry = this.#entries.get(id);
    if (entry === undefined) return () => undefined;
    entry.readers += 1;
    return () => {
      entry.readers -= 1;
    };
  }

  /**
   * Evicts the oldest exec that is not held. Held execs cannot grow without bound, because each needs an API connection
   * and those are limited.
   */
  #evictOne(): void {
    for (const [id, { readers }] of this.#entries) {
      if (readers > 0) continue;
      this.#entries.delete(id);
      return;
    }
  }
}

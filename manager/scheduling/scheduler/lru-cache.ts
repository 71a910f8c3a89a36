/** A map that evicts its least recently used entry when it exceeds its capacity. */
export class LruCache<V> {
  /** The entries in the order of their last use. */
  readonly #entries = new Map<string, V>();
  readonly #capacity: number;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get size(): number {
    return this.#entries.size;
  }

  has(key: string): boolean {
    return this.#entries.has(key);
  }

  getOrCreate(key: string, create: () => V): V {
    const value = this.#entries.get(key) ?? create();
    this.#entries.delete(key);
    this.#entries.set(key, value);
    if (this.#entries.size > this.#capacity) {
      const [oldest = key] = this.#entries.keys();
      this.#entries.delete(oldest);
    }
    return value;
  }

  clear(): void {
    if (this.#entries.size > 0) this.#entries.clear();
  }
}

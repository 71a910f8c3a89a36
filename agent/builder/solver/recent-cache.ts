/** An LRU cache for immutable values that are expensive to compute. */
export class RecentCache<T> {
  readonly #maxEntries: number;
  readonly #values = new Map<string, T>();

  constructor(maxEntries: number) {
    this.#maxEntries = maxEntries;
  }

  /** Returns the cached value, or calls `create` to compute it. Failures are not cached. */
  async get(key: string, create: () => Promise<T>): Promise<T> {
    const value = this.#values.get(key) ?? (await create());
    this.#values.delete(key);
    this.#values.set(key, value);
    const [oldest] = this.#values.keys();
    if (this.#values.size > this.#maxEntries && oldest !== undefined) this.#values.delete(oldest);
    return value;
  }
}

const NONE: readonly never[] = [];

/** Maps each key to a set of objects. Most keys have one object, which is stored without a `Set` to save memory. */
export class MultiMap<V extends object> {
  readonly #values = new Map<string, V | Set<V>>();

  /** The number of keys. */
  get size(): number {
    return this.#values.size;
  }

  has(key: string): boolean {
    return this.#values.has(key);
  }

  keys(): Iterable<string> {
    return this.#values.keys();
  }

  /** Returns the objects of a key, in the order in which they were added. */
  get(key: string): Iterable<V> {
    const found = this.#values.get(key);
    if (found === undefined) return NONE;
    return found instanceof Set ? found : [found];
  }

  add(key: string, value: V): void {
    const found = this.#values.get(key);
    if (found === undefined) this.#values.set(key, value);
    else if (found instanceof Set) found.add(value);
    else this.#values.set(key, new Set([found, value]));
  }

  delete(key: string, value: V): void {
    const found = this.#values.get(key);
    if (found instanceof Set) found.delete(value);
    if (found === value || (found instanceof Set && found.size === 0)) this.#values.delete(key);
  }
}

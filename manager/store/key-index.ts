import { SortedKeys } from './sorted-keys.ts';

/** Maps the keys of one secondary index to object ids. */
export class KeyIndex<T extends Readonly<{ id: string }>> {
  readonly #keysOf: (object: T) => readonly string[];
  /** A key with one object holds the id itself, because most keys are unique and a Set takes 200 bytes. */
  readonly #ids = new Map<string, string | Set<string>>();
  /** Built by the first prefix search. Most indexes are never searched by prefix. */
  #sorted: SortedKeys | undefined;

  constructor(keysOf: (object: T) => readonly string[]) {
    this.#keysOf = keysOf;
  }

  /** Replaces the entries of `previous` with those of `next`. Both have the same id, and either can be absent. */
  replace(previous: T | undefined, next: T | undefined): void {
    const before = previous === undefined ? [] : this.#keysOf(previous);
    const after = next === undefined ? [] : this.#keysOf(next);
    if (before.length === after.length && before.every((key, i) => key === after[i])) return;
    if (previous !== undefined) for (const key of before) this.#delete(key, previous.id);
    if (next !== undefined) for (const key of after) this.#add(key, next.id);
  }

  ids(key: string): Iterable<string> {
    const ids = this.#ids.get(key) ?? [];
    return typeof ids === 'string' ? [ids] : ids;
  }

  count(key: string): number {
    const ids = this.#ids.get(key);
    return typeof ids === 'string' ? 1 : (ids?.size ?? 0);
  }

  keysWithPrefix(prefix: string): string[] {
    if (this.#sorted === undefined) {
      this.#sorted = new SortedKeys();
      for (const key of this.#ids.keys()) this.#sorted.add(key);
    }
    return this.#sorted.withPrefix(prefix);
  }

  #add(key: string, id: string): void {
    const ids = this.#ids.get(key);
    if (ids === undefined) {
      this.#ids.set(key, id);
      this.#sorted?.add(key);
    } else if (typeof ids !== 'string') ids.add(id);
    else if (ids !== id) this.#ids.set(key, new Set([ids, id]));
  }

  #delete(key: string, id: string): void {
    const ids = this.#ids.get(key);
    const wasLast = typeof ids === 'object' ? ids.delete(id) && ids.size === 0 : ids === id;
    if (!wasLast) return;
    this.#ids.delete(key);
    this.#sorted?.delete(key);
  }
}

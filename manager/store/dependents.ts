/** Records which sources each reader has read, so that the readers of a changed source can be found. */
export class Dependents {
  readonly #readersOf = new Map<string, Set<string>>();
  readonly #sourcesOf = new Map<string, ReadonlySet<string>>();

  of(source: string): Iterable<string> {
    return this.#readersOf.get(source) ?? [];
  }

  /** Replaces the sources of a reader. */
  set(reader: string, sources: ReadonlySet<string>): void {
    for (const source of this.#sourcesOf.get(reader) ?? []) {
      const readers = this.#readersOf.get(source);
      if (readers?.delete(reader) && readers.size === 0) this.#readersOf.delete(source);
    }
    if (sources.size === 0) this.#sourcesOf.delete(reader);
    else this.#sourcesOf.set(reader, sources);
    for (const source of sources)
      this.#readersOf.set(source, (this.#readersOf.get(source) ?? new Set()).add(reader));
  }
}

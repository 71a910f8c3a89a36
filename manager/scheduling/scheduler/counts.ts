/** Non-zero counts by key. */
export interface Counts {
  get(key: string): number | undefined;
  has(key: string): boolean;
  keys(): string[];
}

/** Counts that start from `base` without copying it. `base` must not change while this object is in use. */
export class MutableCounts implements Counts {
  readonly #base: Counts | undefined;
  /** The differences from the base. The map is created on first use, because most nodes need few kinds of counts. */
  #differences: Map<string, number> | undefined;

  constructor(base?: Counts) {
    this.#base = base;
  }

  get(key: string): number | undefined {
    return (this.#base?.get(key) ?? 0) + (this.#differences?.get(key) ?? 0) || undefined;
  }

  has(key: string): boolean {
    return this.get(key) !== undefined;
  }

  keys(): string[] {
    if (this.#base === undefined) return [...(this.#differences?.keys() ?? [])];
    const keys = new Set([...this.#base.keys(), ...(this.#differences?.keys() ?? [])]);
    return [...keys].filter((key) => this.has(key));
  }

  add(key: string, amount: number): void {
    this.#differences ??= new Map();
    const difference = (this.#differences.get(key) ?? 0) + amount;
    if (difference === 0) this.#differences.delete(key);
    else this.#differences.set(key, difference);
  }
}

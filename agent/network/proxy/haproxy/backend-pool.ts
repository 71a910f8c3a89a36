const MIN_BACKENDS = 128;

export function backendName(index: number): string {
  return `b${index}`;
}

/** Assigns HAProxy's backends, which only a reload can create, to routes. */
export class BackendPool {
  readonly #byOwner = new Map<string, string>();
  /** In the order of their release, so that connections have the most time to close before a backend is reused. */
  readonly #free = new Set<string>();
  #size = 0;

  /** `owners` lists the assignments of a running process, by backend. */
  constructor(size = 0, owners: ReadonlyMap<string, string> = new Map()) {
    this.#growTo(Math.max(size, MIN_BACKENDS));
    for (const [backend, owner] of owners) {
      if (this.#free.delete(backend)) this.#byOwner.set(owner, backend);
    }
  }

  get size(): number {
    return this.#size;
  }

  /** Returns the owner's backend. Doubles the pool if it has no free one. */
  acquire(owner: string): string {
    const known = this.#byOwner.get(owner);
    if (known !== undefined) return known;
    const [backend = backendName(this.#size)] = this.#free;
    if (this.#free.size === 0) this.#growTo(2 * this.#size);
    this.#free.delete(backend);
    this.#byOwner.set(owner, backend);
    return backend;
  }

  release(owner: string): void {
    const backend = this.#byOwner.get(owner);
    this.#byOwner.delete(owner);
    if (backend !== undefined) this.#free.add(backend);
  }

  /** Releases the backends whose owners are not listed. */
  retain(owners: ReadonlySet<string>): void {
    for (const owner of this.#byOwner.keys()) if (!owners.has(owner)) this.release(owner);
  }

  #growTo(size: number): void {
    for (; this.#size < size; this.#size++) this.#free.add(backendName(this.#size));
  }
}

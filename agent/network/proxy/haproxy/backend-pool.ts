const MIN_BACKENDS = 128;
/** The number of the first backend that compresses. The others have no filter, which would slow down every request. */
const FIRST_COMPRESSING = 1_000_000;
/** A pool has one additional backend that compresses for this many others. */
const PLAIN_PER_COMPRESSING = 4;

/** Returns the backends of a pool, without those that it already had at the size `from`. */
export function backendNames(size: number, from = 0): string[] {
  const indexes = Array.from({ length: size - from }, (_, offset) => from + offset);
  const compressing = indexes
    .filter((index) => index % PLAIN_PER_COMPRESSING === 0)
    .map((index) => FIRST_COMPRESSING + index / PLAIN_PER_COMPRESSING);
  return [...indexes, ...compressing].map((number) => `b${number}`);
}

export function isCompressing(backend: string): boolean {
  return Number(backend.slice(1)) >= FIRST_COMPRESSING;
}

export type BackendRequest = Readonly<{ owner: string; compresses: boolean }>;

/** Assigns HAProxy's backends, which only a reload can create, to routes. */
export class BackendPool {
  readonly #byOwner = new Map<string, string>();
  /** In the order of their release, so that connections have the most time to close before a backend is reused. */
  readonly #free = { plain: new Set<string>(), compressing: new Set<string>() };
  /** Backends whose owners have moved to the other kind. Requests reach them until the update is in effect. */
  readonly #replaced: string[] = [];
  #size = 0;

  /** `owners` lists the assignments of a running process, by backend. */
  constructor(size = 0, owners: ReadonlyMap<string, string> = new Map()) {
    this.#growTo(Math.max(size, MIN_BACKENDS));
    for (const [backend, owner] of owners) {
      if (this.#freeLike(backend).delete(backend)) this.#byOwner.set(owner, backend);
    }
  }

  get size(): number {
    return this.#size;
  }

  /** Returns the size that the pool would have after these owners acquired backends. */
  sizeFor(requests: readonly BackendRequest[]): number {
    let [plain, compressing] = [0, 0];
    for (const { owner, compresses } of requests) {
      const known = this.#byOwner.get(owner);
      if (known !== undefined && isCompressing(known) === compresses) continue;
      if (compresses) compressing += 1;
      else plain += 1;
    }
    const missing = Math.max(
      plain - this.#free.plain.size,
      (compressing - this.#free.compressing.size) * PLAIN_PER_COMPRESSING,
    );
    let size = this.#size;
    while (size - this.#size < missing) size *= 2;
    return size;
  }

  /** Returns the owner's backend. Doubles the pool if it has no free one. */
  acquire(owner: string, compresses = false): string {
    const known = this.#byOwner.get(owner);
    if (known !== undefined && isCompressing(known) === compresses) return known;
    if (known !== undefined) this.#replaced.push(known);
    const free = this.#free[compresses ? 'compressing' : 'plain'];
    if (free.size === 0) this.#growTo(2 * this.#size);
    const [backend = ''] = free;
    free.delete(backend);
    this.#byOwner.set(owner, backend);
    return backend;
  }

  release(owner: string): void {
    const backend = this.#byOwner.get(owner);
    this.#byOwner.delete(owner);
    if (backend !== undefined) this.#freeLike(backend).add(backend);
  }

  /** Releases the backends that `acquire` has replaced. */
  releaseReplaced(): void {
    for (const backend of this.#replaced.splice(0)) this.#freeLike(backend).add(backend);
  }

  /** Releases the backends whose owners are not listed. */
  retain(owners: ReadonlySet<string>): void {
    for (const owner of this.#byOwner.keys()) if (!owners.has(owner)) this.release(owner);
  }

  #growTo(size: number): void {
    for (const backend of backendNames(size, this.#size)) this.#freeLike(backend).add(backend);
    this.#size = size;
  }

  #freeLike(backend: string): Set<string> {
    return this.#free[isCompressing(backend) ? 'compressing' : 'plain'];
  }
}

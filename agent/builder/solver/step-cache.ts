import type { Clock } from '../../../shared/clock.ts';
import type { CacheEntry } from './cache-table.ts';
import { CacheTable } from './cache-table.ts';
import type { Files } from './types.ts';

/** Persistent storage for cache entries. */
export interface ResultFiles {
  read(): readonly CacheEntry[];
  write(result: CacheEntry): void;
  remove(key: string): void;
  flush(): Promise<void>;
}

/** The snapshots and blobs that the cache holds. A released resource is garbage collected unless an image needs it. */
export interface LeasedSnapshots {
  sweep(used: ReadonlySet<string>): Promise<void>;
  release(snapshot: string): Promise<void>;
  holdBlob(digest: string): Promise<void>;
  releaseBlob(digest: string): Promise<void>;
  exists(snapshot: string): Promise<boolean>;
  sizeBytes(snapshot: string): Promise<number>;
}

/** Minimum interval between writes of last-used times. Each one costs a write, and the disk may be slow. */
const USES_FRESH_MS = 600_000;

export type NewResult = Pick<
  CacheEntry,
  'key' | 'id' | 'base' | 'snapshot' | 'inputs' | 'description' | 'layer'
> &
  Partial<Pick<CacheEntry, 'createdMs'>>;

/** Caches the results of steps by key. The cache persists across restarts. */
export class StepCache {
  readonly #files: ResultFiles;
  readonly #snapshots: LeasedSnapshots;
  readonly #clock: Clock;
  readonly #table = new CacheTable();
  /** The ids of the file system trees (`Files`) that each open build needs. */
  readonly #needed = new Map<object, Set<string>>();
  /**
   * Blobs that are protected from garbage collection for running builds. They are the manifests of source images, and
   * layers that belong to no step.
   */
  readonly #blobs = new Set<string>();
  /** Keys whose last-used time has not been written to disk yet. */
  readonly #used = new Set<string>();
  #usesWrittenMs = Number.NEGATIVE_INFINITY;
  /** Entries that were replaced or moved to another snapshot. Running builds may still need them. */
  readonly #replaced: CacheEntry[] = [];
  #releasing: Promise<void> | undefined;

  constructor(files: ResultFiles, snapshots: LeasedSnapshots, clock: Clock) {
    this.#files = files;
    this.#snapshots = snapshots;
    this.#clock = clock;
  }

  get table(): CacheTable {
    return this.#table;
  }

  /** Loads the cache. Drops entries whose snapshot is missing, and releases resources that no entry references. */
  async open(): Promise<void> {
    for (const result of this.#files.read()) {
      const exists = result.snapshot === '' || (await this.#snapshots.exists(result.snapshot));
      if (exists) this.#table.set(result);
      else this.#files.remove(result.key);
    }
    const used = this.#table.all.flatMap(({ snapshot, layer }) => [snapshot, layer?.digest ?? '']);
    await this.#snapshots.sweep(new Set(used));
  }

  find(key: string): Files | undefined {
    const found = this.#table.get(key);
    if (found === undefined) return undefined;
    this.#table.set({ ...found, lastUsedMs: this.#clock.now(), useCount: found.useCount + 1 });
    this.#used.add(key);
    return { id: found.id, snapshot: found.snapshot };
  }

  add(result: NewResult): Files {
    const nowMs = this.#clock.now();
    const times = { createdMs: nowMs, lastUsedMs: nowMs, useCount: 0 };
    const before = this.#table.set({ ...times, ...result, kind: 'regular' });
    const { key, id, snapshot } = result;
    const cached = this.#table.get(key);
    if (cached !== undefined) this.#files.write(cached);
    if (before !== undefined) this.#replaced.push(before);
    return { id, snapshot };
  }

  byId(id: string): CacheEntry | undefined {
    const hasId = (result: CacheEntry) => result.id === id;
    return this.#table.all.find(hasId) ?? this.#replaced.findLast(hasId);
  }

  change(result: CacheEntry): void {
    this.#table.set(result);
    this.#files.write(result);
  }

  /**
   * Records that a cache entry's files have been copied to another snapshot, which the builder's containerd lease also
   * holds.
   */
  moved(result: CacheEntry & Required<Pick<CacheEntry, 'layer'>>, snapshot: string): void {
    const now = this.#table.get(result.key);
    const moved = { ...(now?.id === result.id ? now : result), snapshot, layer: result.layer };
    if (now?.id !== result.id) this.#replaced.push(moved);
    else if (now.snapshot !== snapshot || now.layer === undefined) {
      if (now.snapshot !== snapshot) this.#replaced.push(now);
      this.change(moved);
    }
  }

  /** Records a use of a cache mount directory. */
  touchCacheMount(name: string, description: string): void {
    const nowMs = this.#clock.now();
    const before = this.#table.get(name);
    this.change({
      key: name,
      id: name,
      base: '',
      kind: 'exec.cachemount',
      snapshot: '',
      inputs: '',
      description,
      createdMs: before?.createdMs ?? nowMs,
      lastUsedMs: nowMs,
      useCount: (before?.useCount ?? -1) + 1,
    });
  }

  /** Holds a blob and everything that it references while builds are running. */
  async needBlob(digest: string): Promise<void> {
    await this.#releasing?.catch(() => undefined); // The caller of releaseUnneeded() gets the error.
    if (this.#blobs.has(digest)) return;
    this.#blobs.add(digest);
    await this.#snapshots.holdBlob(digest);
  }

  /** Protects the cached file system tree with this id from eviction until the build ends. */
  need(build: object, id: string): void {
    const ids = this.#needed.get(build) ?? new Set();
    this.#needed.set(build, ids.add(id));
  }

  releaseBuild(build: object): void {
    this.#needed.delete(build);
    if (this.#needed.size > 0) return;
    if (this.#clock.monotonicMs() - this.#usesWrittenMs >= USES_FRESH_MS) this.writeUses();
  }

  /** Releases the resources that were held only for builds. Does nothing while a build is running. */
  async releaseUnneeded(): Promise<void> {
    if (this.#needed.size > 0) return;
    const blobs = [...this.#blobs];
    this.#blobs.clear();
    this.#releasing = (async () => {
      for (const digest of blobs) await this.#releaseBlob(digest);
      for (const result of this.#replaced.splice(0)) await this.#release(result);
    })();
    await this.#releasing;
  }

  /** Persists the last-used times of cache entries so that they survive a restart. */
  writeUses(): void {
    this.#usesWrittenMs = this.#clock.monotonicMs();
    for (const key of this.#used) {
      const result = this.#table.get(key);
      if (result !== undefined) this.#files.write(result);
    }
    this.#used.clear();
  }

  /** Resolves when all changes so far are on disk. */
  flush(): Promise<void> {
    return this.#files.flush();
  }

  isNeeded({ id }: Pick<CacheEntry, 'id'>): boolean {
    return [...this.#needed.values()].some((ids) => ids.has(id));
  }

  async remove(result: CacheEntry): Promise<void> {
    this.#table.delete(result.key);
    this.#files.remove(result.key);
    await this.#release(result);
  }

  /**
   * Measures the entries that have no size yet. This is deferred so that builds do not wait for it. `mountBytes`
   * returns the size of a cache mount, which is measured again after each use.
   */
  async measure(mountBytes: (mount: CacheEntry) => Promise<number>): Promise<void> {
    for (const result of this.#table.all) {
      const isMount = result.kind === 'exec.cachemount';
      if (result.sizeBytes !== undefined || (result.snapshot === '' && !isMount)) continue;
      const sizeBytes = await (isMount
        ? mountBytes(result)
        : this.#snapshots.sizeBytes(result.snapshot));
      const now = this.#table.get(result.key);
      // The size of a cache mount is outdated if a command used the mount in the meantime.
      if (isMount && now?.useCount !== result.useCount) continue;
      if (now?.id === result.id) this.change({ ...now, sizeBytes });
    }
  }

  async #release({ snapshot, layer }: CacheEntry): Promise<void> {
    const others = this.#table.all;
    if (snapshot !== '' && !others.some((other) => other.snapshot === snapshot)) {
      await this.#snapshots.release(snapshot);
    }
    if (layer !== undefined) await this.#releaseBlob(layer.digest);
  }

  async #releaseBlob(digest: string): Promise<void> {
    if (this.#table.all.some(({ layer }) => layer?.digest === digest)) return;
    await this.#snapshots.releaseBlob(digest);
  }
}

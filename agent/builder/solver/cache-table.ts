import type { CacheRecord, PruneRequest } from '../types.ts';

/** A cache entry, which is either the result of a step or the directory of a `RUN --mount=type=cache`. */
export type CacheEntry = Readonly<{
  /** The cache key of a step, or the directory name of a cache mount. */
  key: string;
  /**
   * Uniquely identifies the file system tree that this entry caches. `base` is the id of the parent tree, or '' if
   * there is none.
   */
  id: string;
  base: string;
  kind: CacheRecord['kind'];
  /** Name of the step's snapshot. Empty for a cache mount. */
  snapshot: string;
  /** The `inputs` field of the step's `StepKey`. */
  inputs: string;
  description: string;
  createdMs: number;
  lastUsedMs: number;
  useCount: number;
  /** Undefined until the size has been measured. */
  sizeBytes?: number;
  /**
   * The step's layer, set once the step has been part of an image. `digest` refers to the uncompressed layer. The
   * entry's `snapshot` is then the layer's chain ID.
   */
  layer?: Readonly<{ diffId: string; digest: string; sizeBytes: number; mediaType: string }>;
}>;

/** In-memory index of the build cache, with its eviction policy. */
export class CacheTable {
  readonly #byKey = new Map<string, CacheEntry>();

  get all(): readonly CacheEntry[] {
    return [...this.#byKey.values()];
  }

  get(key: string): CacheEntry | undefined {
    return this.#byKey.get(key);
  }

  /** Stores an entry and returns the one that it replaces. */
  set(result: CacheEntry): CacheEntry | undefined {
    const before = this.#byKey.get(result.key);
    this.#byKey.set(result.key, result);
    return before;
  }

  delete(key: string): void {
    this.#byKey.delete(key);
  }

  /**
   * Returns the entries to evict so that at most `keepBytes` and `keepCount` remain. The least recently used entries
   * come first, but an entry is never evicted before its children. `isProtected` protects entries that running builds
   * need.
   */
  evictionCandidates(
    keepBytes: number,
    isProtected: (result: CacheEntry) => boolean,
    isWanted: (result: CacheEntry) => boolean = () => true,
    keepCount = Number.POSITIVE_INFINITY,
    bytesOf: (result: CacheEntry) => number = ({ sizeBytes = 0 }) => sizeBytes,
  ): readonly CacheEntry[] {
    const left = new Map(this.#byKey);
    const above = new Map<string, number>();
    for (const { base } of left.values()) above.set(base, (above.get(base) ?? 0) + 1);
    let bytes = [...left.values()].reduce((sum, result) => sum + bytesOf(result), 0);
    const gone: CacheEntry[] = [];
    const oldestFirst = [...left.values()].sort((a, b) => a.lastUsedMs - b.lastUsedMs);
    // Evicting an entry can make its parent evictable. The parent may come earlier in `oldestFirst`, so repeat the
    // loop.
    const isOver = () => bytes > keepBytes || left.size > keepCount;
    for (let found = true; found && isOver(); ) {
      found = false;
      for (const result of oldestFirst) {
        if (!isOver()) break;
        if (!left.has(result.key) || (above.get(result.id) ?? 0) > 0) continue;
        if (isProtected(result) || !isWanted(result)) continue;
        left.delete(result.key);
        above.set(result.base, (above.get(result.base) ?? 1) - 1);
        bytes -= bytesOf(result);
        gone.push(result);
        found = true;
      }
    }
    return gone;
  }
}

/** Returns the disk space that only the cache uses for an entry. A step of an image is stored as files and as a layer. */
export function ownBytes(
  { snapshot, sizeBytes = 0, layer }: CacheEntry,
  imageSnapshots: ReadonlySet<string>,
): number {
  return imageSnapshots.has(snapshot) ? 0 : sizeBytes + (layer?.sizeBytes ?? 0);
}

/** Converts an entry to the record that `docker system df` and `docker buildx du` show. */
export function cacheRecord(
  result: CacheEntry,
  state: Readonly<{ isInUse: boolean; isShared: boolean }>,
): CacheRecord {
  const { id, base, kind, description, createdMs, lastUsedMs, useCount } = result;
  return {
    id: shortId(id),
    parents: base === '' ? [] : [shortId(base)],
    kind,
    description,
    ...state,
    sizeBytes: result.sizeBytes ?? 0,
    createdMs,
    lastUsedMs: useCount === 0 ? undefined : lastUsedMs,
    useCount,
  };
}

function shortId(id: string): string {
  return id.replace(/^sha256:/, '').slice(0, 25);
}

/**
 * Returns the size to which a prune shrinks the cache, or -1 if the request sets no limit. The
 * reserved space takes precedence over the other two limits, as in BuildKit.
 */
export function pruneTargetBytes(
  { keepBytes, mostBytes, freeBytes }: PruneRequest,
  current: Readonly<{ cacheBytes: number; diskFreeBytes: number }>,
): number {
  const limits = mostBytes === undefined ? [] : [mostBytes];
  if (freeBytes !== undefined) {
    limits.push(current.cacheBytes - Math.max(0, freeBytes - current.diskFreeBytes));
  }
  if (limits.length === 0) return keepBytes ?? -1;
  return Math.max(Math.min(...limits), keepBytes ?? 0);
}

/** Reports whether a prune request allows the record to be removed. */
export function isPrunable(
  record: CacheRecord,
  { all, unusedSinceMs, filters, matches }: PruneRequest,
): boolean {
  if (record.isInUse || (record.isShared && !all)) return false;
  if (matches?.(record) === false) return false;
  if (unusedSinceMs !== undefined && (record.lastUsedMs ?? record.createdMs) >= unusedSinceMs)
    return false;
  const facts: Readonly<Record<string, (value: string) => boolean>> = {
    id: (value) => record.id.startsWith(value),
    parent: (value) => record.parents.some((parent) => parent.startsWith(value)),
    parents: (value) => record.parents.some((parent) => parent.startsWith(value)),
    type: (value) => record.kind === value,
    description: (value) => record.description.includes(value),
    inuse: (value) => record.isInUse === isTrue(value),
    shared: (value) => record.isShared === isTrue(value),
    private: (value) => record.isShared !== isTrue(value),
  };
  return Object.entries(filters).every(
    ([name, values]) => values.length === 0 || values.some((value) => facts[name]?.(value) ?? true),
  );
}

function isTrue(value: string): boolean {
  return !['false', '0'].includes(value);
}

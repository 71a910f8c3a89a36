import type { CacheRecord, PruneRequest } from '../types.ts';

/** What a step left, or a folder that `RUN --mount=type=cache` keeps. */
export type KeptResult = Readonly<{
  /** Of a step: its key. Of a folder: its name on the disk. */
  key: string;
  /** Stands for exactly these files; `base` for those that they lie on, '' for none. */
  id: string;
  base: string;
  kind: CacheRecord['kind'];
  /** Of a step. */
  snapshot: string;
  /** `inputs` of its key. */
  inputs: string;
  description: string;
  createdMs: number;
  lastUsedMs: number;
  useCount: number;
  /** Undefined: not measured yet. */
  sizeBytes?: number;
  /** Once an image had it. `digest` is that of the uncompressed layer; `snapshot` is then its chain's. */
  layer?: Readonly<{ diffId: string; digest: string; sizeBytes: number; mediaType: string }>;
}>;

/** All that the cache has, and what of it goes first. */
export class CacheTable {
  readonly #byKey = new Map<string, KeptResult>();

  get all(): readonly KeptResult[] {
    return [...this.#byKey.values()];
  }

  get(key: string): KeptResult | undefined {
    return this.#byKey.get(key);
  }

  /** Gives what it replaces. */
  set(result: KeptResult): KeptResult | undefined {
    const before = this.#byKey.get(result.key);
    this.#byKey.set(result.key, result);
    return before;
  }

  delete(key: string): void {
    this.#byKey.delete(key);
  }

  /**
   * What has to go for the rest to take `keepBytes` at most, and to be `keepCount` at most: the least recently used first, and nothing that another result
   * lies on before that has gone. `isKept`: what running builds need.
   */
  surplus(
    keepBytes: number,
    isKept: (result: KeptResult) => boolean,
    isWanted: (result: KeptResult) => boolean = () => true,
    keepCount = Number.POSITIVE_INFINITY,
  ): readonly KeptResult[] {
    const left = new Map(this.#byKey);
    const above = new Map<string, number>();
    for (const { base } of left.values()) above.set(base, (above.get(base) ?? 0) + 1);
    let bytes = [...left.values()].reduce((sum, { sizeBytes = 0 }) => sum + sizeBytes, 0);
    const gone: KeptResult[] = [];
    const oldestFirst = [...left.values()].sort((a, b) => a.lastUsedMs - b.lastUsedMs);
    // One that goes may free the one below it, which is at least as old but may have come earlier in the list.
    const isOver = () => bytes > keepBytes || left.size > keepCount;
    for (let found = true; found && isOver(); ) {
      found = false;
      for (const result of oldestFirst) {
        if (!isOver()) break;
        if (!left.has(result.key) || (above.get(result.id) ?? 0) > 0) continue;
        if (isKept(result) || !isWanted(result)) continue;
        left.delete(result.key);
        above.set(result.base, (above.get(result.base) ?? 1) - 1);
        bytes -= result.sizeBytes ?? 0;
        gone.push(result);
        found = true;
      }
    }
    return gone;
  }
}

/** As `docker system df` and `docker buildx du` show it. */
export function cacheRecord(
  result: KeptResult,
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

/** Whether a prune may take it, by what its caller asks for. */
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

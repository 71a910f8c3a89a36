import { isPrunable, pruneTargetBytes } from '../../builder/solver/cache-table.ts';
import type { Builder, CacheRecord } from '../../builder/types.ts';

/** Build contexts that clients uploaded, which are cached for the next build. */
export interface CachedContexts {
  usage(): Promise<readonly CacheRecord[]>;
  remove(ids: readonly string[]): Promise<void>;
  /** Returns the free space of the disk that holds the contexts. */
  diskFreeBytes(): Promise<number>;
}

/** Wraps a builder so that its disk usage and prune operations include the cached contexts. */
export function withCachedContexts(builder: Builder, contexts: CachedContexts): Builder {
  return {
    build: (request, onEvent, signal) => builder.build(request, onEvent, signal),
    plan: (request, onEvent, signal) => builder.plan(request, onEvent, signal),
    join: (parts) => builder.join(parts),
    usage: async () => [...(await builder.usage()), ...(await contexts.usage())],
    prune: async (request) => {
      const cached = await contexts.usage();
      const all = [...cached, ...(await builder.usage())];
      const cacheBytes = all.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
      const diskFreeBytes = await contexts.diskFreeBytes();
      let excessBytes = cacheBytes - pruneTargetBytes(request, { cacheBytes, diskFreeBytes });
      // Remove cached contexts before cached build steps, because uploading a context again is cheaper than running a
      // step again.
      const gone: CacheRecord[] = [];
      for (const record of cached.toSorted((a, b) => (a.lastUsedMs ?? 0) - (b.lastUsedMs ?? 0))) {
        if (excessBytes <= 0 || !isPrunable(record, request)) continue;
        gone.push(record);
        excessBytes -= record.sizeBytes;
      }
      await contexts.remove(gone.map(({ id }) => id));
      return [...(await builder.prune(request)), ...gone];
    },
  };
}

import type { CacheRecord } from '../../../builder/types.ts';

export function cacheJson(record: CacheRecord, api: number) {
  const { id, parents, kind, description, isInUse, isShared, sizeBytes, useCount } = record;
  const { createdMs, lastUsedMs } = record;
  return {
    ID: id,
    ...(api < 42 ? { Parent: parents[0] ?? '' } : { Parents: parents }),
    Type: kind,
    Description: description,
    InUse: isInUse,
    Shared: isShared,
    Size: sizeBytes,
    CreatedAt: new Date(createdMs).toISOString(),
    LastUsedAt: new Date(lastUsedMs ?? createdMs).toISOString(),
    UsageCount: useCount,
  };
}

import type { ProgressView, RaftId } from '../core/types.ts';

export type CompactionPolicy = Readonly<{
  /** Number of applied entries between snapshots. Large entries cause a snapshot sooner. */
  snapshotEveryEntries: number;
  /**
   * Minimum size of the entries between two snapshots, as a fraction of the last snapshot's size. Defaults to 1. A
   * snapshot writes the whole state, so without this limit a large state would make snapshots cost more than processing
   * the entries (twice as much, measured with 120,000 objects).
   */
  leastLogRatio?: number;
  /** Number of entries kept before a snapshot, so that a slow member can catch up from the log. */
  trailingEntries: number;
}>;

/** Swarm's defaults: 10,000 entries between snapshots and 500 trailing entries. */
export const DEFAULT_COMPACTION: CompactionPolicy = {
  snapshotEveryEntries: 10_000,
  trailingEntries: 500,
};

const MIN_LOG_RATIO = 1;
/** Snapshots up to this size are cheap, so `leastLogRatio` does not apply to them. */
const SMALL_SNAPSHOT_BYTES = 1 << 20;
/** A log of this size does not wait for `snapshotEveryEntries`. `leastLogRatio` still applies. */
const LARGE_LOG_BYTES = 32 << 20;
/**
 * A log with this many entries always triggers a snapshot. Each entry takes about 260 bytes of the Raft thread's heap
 * regardless of its size, and that heap is limited to 384 MiB.
 */
const MAX_LOG_ENTRIES = 250_000;

/**
 * Reports whether to take a snapshot. `logBytes` is the size of the entries since the last snapshot, and
 * `snapshotBytes` is the size of that snapshot.
 */
export function snapshotDue(
  policy: CompactionPolicy,
  appliedIndex: number,
  snapshotIndex: number,
  { logBytes, snapshotBytes } = { logBytes: 0, snapshotBytes: 0 },
): boolean {
  const entries = appliedIndex - snapshotIndex;
  if (entries >= MAX_LOG_ENTRIES) return true;
  if (entries < policy.snapshotEveryEntries && logBytes < LARGE_LOG_BYTES) return false;
  if (snapshotBytes <= SMALL_SNAPSHOT_BYTES) return true;
  return logBytes >= snapshotBytes * (policy.leastLogRatio ?? MIN_LOG_RATIO);
}

/** Returns the index to compact to once the snapshot at `snapshotIndex` is durable, or 0 for no compaction. */
export function compactTo(policy: CompactionPolicy, snapshotIndex: number): number {
  return Math.max(0, snapshotIndex - policy.trailingEntries);
}

/**
 * Returns the lowest index that an active member needs next, or undefined if there is none. A member that is receiving
 * a snapshot needs the entries after it. If those were compacted during the transfer, a member on a slow link would
 * need one snapshot after another under steady writes.
 */
export function neededFrom(
  progress: readonly Pick<ProgressView, 'id' | 'state' | 'match' | 'next'>[],
  isActive: (id: RaftId) => boolean,
  firstIndex: number,
): number | undefined {
  let needed: number | undefined;
  for (const { id, state, match, next } of progress) {
    const from = state === 'snapshot' ? next : match + 1;
    // A member that needs compacted entries gets a snapshot anyway.
    if (from < firstIndex || !isActive(id)) continue;
    needed = Math.min(needed ?? from, from);
  }
  return needed;
}

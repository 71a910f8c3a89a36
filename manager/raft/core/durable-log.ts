/** The core's two storage interfaces: `LogView` reads the log and `DurableLog` persists it. */
import type { Entry, HardState, SnapshotMeta } from './types.ts';

/**
 * A synchronous, in-memory view of the durable part of the log. Index `firstIndex() - 1` is the compaction point. Its
 * term is available, but its entry is not.
 */
export interface LogView {
  firstIndex(): number;
  /** Returns the last index, or `firstIndex() - 1` if the log is empty. */
  lastIndex(): number;
  /** Returns the term if `firstIndex() - 1 <= index <= lastIndex()`, and undefined otherwise. */
  term(index: number): number | undefined;
  /**
   * Returns the entries in [low, high), limited to `maxBytes` but always at least one. The range must lie within
   * [firstIndex, lastIndex + 1).
   */
  entries(low: number, high: number, maxBytes: number): readonly Entry[];
  /** Returns the latest snapshot that can be sent, or undefined if there is none. */
  snapshot(): SnapshotMeta | undefined;
}

/** The bytes of a snapshot in order. Chunk boundaries are arbitrary. */
export type SnapshotBody = Iterable<Uint8Array>;

export type LoadedState = Readonly<{
  hardState: HardState;
  /** Undefined if the node has never had any state and is waiting for a leader to send it. */
  snapshot: SnapshotMeta | undefined;
  /** Contiguous entries that start after the compaction point, which may precede the snapshot. */
  entries: readonly Entry[];
  /** Index and term of the entry before `entries[0]`, or of the end of an empty log. */
  compacted: Readonly<{ index: number; term: number }>;
}>;

export type DurableBatch = Readonly<{
  hardState?: HardState;
  /** A snapshot that replaces the whole log. `entries` must start directly after it. */
  snapshot?: Readonly<{ meta: SnapshotMeta; body: SnapshotBody }>;
  /** Entries that replace everything stored from `entries[0].index` onwards. */
  entries: readonly Entry[];
}>;

/**
 * Stores the log, hard state and snapshots on disk. If any method throws, the object is unusable and the node must
 * stop.
 */
export interface DurableLog {
  /**
   * Loads the stored state. Throws `failed-precondition` if it is inconsistent, for example because of a gap, a bad
   * checksum or a commit index past the end. The log is never truncated silently. Such a node must rejoin under a new
   * id.
   */
  load(): LoadedState;
  /** Writes a batch atomically. It is durable on return unless `lazy` is set (see `Ready.mustSync`). */
  append(batch: DurableBatch, options?: Readonly<{ lazy: boolean }>): void;
  /**
   * Durably stores a snapshot of this node's applied state without changing the log. `meta.confState` must be the
   * configuration as of `meta.index`, as returned by `applyConfChange`.
   */
  saveSnapshot(meta: SnapshotMeta, body: SnapshotBody): void;
  /** Returns the latest snapshot, for restoring the state or sending to a peer. */
  readSnapshot(): Readonly<{ meta: SnapshotMeta; body: SnapshotBody }> | undefined;
  /** Drops entries up to and including `toIndex`. A stored snapshot must cover them. */
  compact(toIndex: number): void;
  close(): void;
}

import type { LogView } from './durable-log.ts';
import { invariantViolation, LostEntriesError } from './invariant.ts';
import type { Entry, SnapshotMeta } from './types.ts';

/** Approximate size of an entry on the wire and in memory, excluding its payload. */
export const ENTRY_OVERHEAD_BYTES = 24;

export function entryBytes(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}

export function sumBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entryBytes(entry);
  return bytes;
}

/**
 * Returns `entries[from..to)`, limited to `maxBytes`. At least one entry is returned, so that an oversized entry can
 * still be sent.
 */
export function sliceBytes(
  entries: readonly Entry[],
  from: number,
  to: number,
  maxBytes: number,
): readonly Entry[] {
  let bytes = 0;
  for (let at = from; at < to; at++) {
    bytes += entryBytes(entries[at] as Entry);
    if (bytes > maxBytes && at > from) return entries.slice(from, at);
  }
  return entries.slice(from, to);
}

/**
 * A node's complete log, made up of the durable entries in `LogView` and the unstable entries that the next `Ready`
 * writes.
 *
 * Invariants: `snapshot <= ... <= applied <= applying <= commit <= last`, and no entry at or below `commit` is ever
 * truncated or replaced.
 */
export class RaftLog {
  readonly #view: LogView;
  /**
   * Entries that may not be durable yet, starting at index `#offset`. They take precedence over the durable entries in
   * `LogView`.
   */
  #unstable: Entry[] = [];
  #offset: number;
  /** A received snapshot that is not durable yet. While it is set, the durable entries in `LogView` are obsolete. */
  #snapshot: SnapshotMeta | undefined;
  #commit: number;
  /** Highest log index that a `Ready` has returned to the caller for applying. */
  #applying: number;
  #applied: number;
  /** Last index and size of each batch that was handed out but not reported as applied, oldest first. */
  readonly #batches: { last: number; bytes: number }[] = [];
  #applyingBytes = 0;

  constructor(view: LogView, commit: number, applied: number) {
    const first = view.firstIndex();
    const last = view.lastIndex();
    if (commit > last) {
      throw invariantViolation(
        `the log ends at ${last} but entry ${commit} was committed: the tail of the log is lost`,
      );
    }
    if (applied < first - 1 || applied > Math.max(commit, first - 1)) {
      throw invariantViolation(
        `applied index ${applied} is outside the log range ${first - 1} to ${commit}`,
      );
    }
    this.#view = view;
    this.#offset = last + 1;
    this.#commit = Math.max(commit, applied);
    this.#applying = applied;
    this.#applied = applied;
  }

  get commit(): number {
    return this.#commit;
  }
  get applied(): number {
    return this.#applied;
  }
  get applying(): number {
    return this.#applying;
  }

  firstIndex(): number {
    return this.#snapshot === undefined ? this.#view.firstIndex() : this.#snapshot.index + 1;
  }

  lastIndex(): number {
    return this.#offset - 1 + this.#unstable.length;
  }

  lastTerm(): number {
    const term = this.term(this.lastIndex());
    if (term === undefined)
      throw invariantViolation(`the term of the last index ${this.lastIndex()} is unavailable`);
    return term;
  }

  /** Returns the highest index that is durable on this node. */
  stableIndex(): number {
    return this.#snapshot === undefined ? this.#offset - 1 : 0;
  }

  /** Returns the term of an entry, or undefined if the index is compacted or past the end. */
  term(index: number): number | undefined {
    if (index >= this.#offset) return this.#unstable[index - this.#offset]?.term;
    const snapshot = this.#snapshot;
    if (snapshot !== undefined) return index === snapshot.index ? snapshot.term : undefined;
    return this.#view.term(index);
  }

  matches(index: number, term: number): boolean {
    return this.term(index) === term;
  }

  /**
   * Reports whether a log that ends at (lastIndex, lastTerm) is at least as up to date as this one (Raft paper, section
   * 5.4.1).
   */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    const ownTerm = this.lastTerm();
    return lastTerm > ownTerm || (lastTerm === ownTerm && lastIndex >= this.lastIndex());
  }

  /** Returns the entries in [low, high), limited to `maxBytes`, or undefined if `low` is compacted. */
  slice(low: number, high: number, maxBytes: number): readonly Entry[] | undefined {
    if (low >= high) return [];
    if (low < this.firstIndex()) return undefined;
    if (high > this.lastIndex() + 1)
      throw invariantViolation(`requested entries up to ${high}, beyond the end of the log`);
    if (low >= this.#offset) {
      return sliceBytes(this.#unstable, low - this.#offset, high - this.#offset, maxBytes);
    }
    const stableEnd = Math.min(high, this.#offset);
    const stable = this.#view.entries(low, stableEnd, maxBytes);
    if (high <= this.#offset || stable.length < stableEnd - low) return stable;
    const both = [...stable, ...this.#unstable.slice(0, high - this.#offset)];
    return sliceBytes(both, 0, both.length, maxBytes);
  }

  /** Appends entries that directly follow the last index. */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) this.#unstable.push(entry);
  }

  /**
   * Appends a leader's entries on a follower (figure 2). Returns the index up to which the log now matches the
   * leader's, or undefined if the log does not contain (prevIndex, prevTerm). Unless there is a conflict, existing
   * entries are kept even past the end of this append, because the append may be stale.
   */
  tryAppend(prevIndex: number, prevTerm: number, entries: readonly Entry[]): number | undefined {
    if (!this.matches(prevIndex, prevTerm)) return undefined;
    const last = prevIndex + entries.length;
    for (let i = 0; i < entries.length; i++) {
      const entry = entries[i] as Entry;
      if (this.matches(entry.index, entry.term)) continue;
      if (entry.index <= this.#commit) {
        throw invariantViolation(
          `the leader would overwrite entry ${entry.index}, but the log is committed up to ${this.#commit}`,
        );
      }
      this.#replaceFrom(entry.index, entries.slice(i));
      break;
    }
    return last;
  }

  /**
   * Returns the last index at or below `index` whose term is at most `term`, along with that entry's term (0 if it is
   * compacted).
   */
  findConflict(index: number, term: number): { index: number; term: number } {
    for (let at = index; at > 0; at--) {
      const own = this.term(at);
      // Compacted entries are committed, so both logs match up to this index.
      if (own === undefined) return { index: at, term: 0 };
      if (own <= term) return { index: at, term: own };
    }
    return { index: 0, term: 0 };
  }

  commitTo(index: number): void {
    if (index <= this.#commit) return;
    if (index > this.lastIndex()) {
      throw new LostEntriesError(
        `entry ${index} is committed but the log ends at ${this.lastIndex()}`,
      );
    }
    this.#commit = index;
  }

  /** Replaces the whole log with a snapshot. */
  restore(snapshot: SnapshotMeta): void {
    if (snapshot.index <= this.#commit)
      throw invariantViolation('a snapshot would decrease the commit index');
    this.#snapshot = snapshot;
    this.#unstable = [];
    this.#offset = snapshot.index + 1;
    this.#commit = snapshot.index;
    this.#applying = snapshot.index;
    this.#applied = snapshot.index;
    this.#batches.length = 0;
    this.#applyingBytes = 0;
  }

  newestSnapshot(): SnapshotMeta | undefined {
    return this.#snapshot ?? this.#view.snapshot();
  }

  // ---- Ready cycle: track which entries are durable, returned for applying and applied ----

  unstableSnapshot(): SnapshotMeta | undefined {
    return this.#snapshot;
  }

  unstableEntries(): readonly Entry[] {
    return this.#unstable.length === 0 ? [] : this.#unstable.slice();
  }

  hasUnstable(): boolean {
    return this.#unstable.length > 0 || this.#snapshot !== undefined;
  }

  /** Marks a snapshot that was handed out as durable. A newer snapshot may have replaced it since. */
  snapshotStable(snapshot: SnapshotMeta): void {
    if (this.#view.term(snapshot.index) !== snapshot.term) {
      throw invariantViolation(
        `advance() called before the snapshot at ${snapshot.index} was added to the log view`,
      );
    }
    if (this.#snapshot?.index === snapshot.index) this.#snapshot = undefined;
  }

  /**
   * Marks the log as durable up to (index, term). Entries that were replaced after being handed out have a different
   * term and remain unstable, because the disk holds the old versions.
   */
  stableTo(index: number, term: number): void {
    if (this.#snapshot !== undefined) return;
    const count = index - this.#offset + 1;
    if (count <= 0 || this.#unstable[count - 1]?.term !== term) return;
    if (this.#view.term(index) !== term) {
      throw invariantViolation(
        `advance() called before entry ${index} of term ${term} was added to the log view`,
      );
    }
    this.#unstable = this.#unstable.length === count ? [] : this.#unstable.slice(count);
    this.#offset = index + 1;
  }

  hasCommittedToHandOut(maxBytes: number): boolean {
    return this.#applying < this.#commitAndStable() && this.#applyingBytes < maxBytes;
  }

  /**
   * Returns the next entries that are committed and locally durable, so that at most `maxBytes` are waiting to be
   * applied.
   */
  handOutCommitted(maxBytes: number): readonly Entry[] {
    if (!this.hasCommittedToHandOut(maxBytes)) return [];
    const high = this.#commitAndStable() + 1;
    const entries = this.slice(this.#applying + 1, high, maxBytes - this.#applyingBytes);
    if (entries === undefined)
      throw invariantViolation(`entry ${this.#applying + 1} was compacted before it was applied`);
    const bytes = sumBytes(entries);
    this.#applying += entries.length;
    this.#applyingBytes += bytes;
    this.#batches.push({ last: this.#applying, bytes });
    return entries;
  }

  appliedTo(index: number): void {
    if (index <= this.#applied) return; // a repeated report, or one from before a snapshot restore
    if (index > this.#applying)
      throw invariantViolation(
        `applied index ${index} exceeds the last entry returned for applying (${this.#applying})`,
      );
    this.#applied = index;
    let batch = this.#batches[0];
    while (batch !== undefined && batch.last <= index) {
      this.#applyingBytes -= batch.bytes;
      this.#batches.shift();
      batch = this.#batches[0];
    }
  }

  /**
   * Returns the highest index that can be applied. It must be committed and locally durable (see rule 5 of `Ready`).
   */
  #commitAndStable(): number {
    return Math.min(this.#commit, this.stableIndex());
  }

  #replaceFrom(index: number, entries: readonly Entry[]): void {
    if (index > this.#offset) {
      this.#unstable.length = index - this.#offset;
      this.append(entries);
    } else {
      // Durable entries from `index` onwards are shadowed until the next batch overwrites them.
      this.#unstable = entries.slice();
      this.#offset = index;
    }
  }
}

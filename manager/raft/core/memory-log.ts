import type { LoadedState, LogView } from './durable-log.ts';
import { invariantViolation } from './invariant.ts';
import { sliceBytes } from './log.ts';
import type { Entry, SnapshotMeta } from './types.ts';

/**
 * An in-memory mirror of the durable log. The caller adds data here after writing it to disk and before calling
 * `advance`.
 */
export class MemoryLog implements LogView {
  /** The first entry has index `#compacted.index + 1`. */
  #entries: Entry[];
  #compacted: { index: number; term: number };
  #snapshot: SnapshotMeta | undefined;

  constructor(loaded?: Pick<LoadedState, 'snapshot' | 'entries' | 'compacted'>) {
    this.#entries = loaded === undefined ? [] : loaded.entries.slice();
    this.#compacted = { ...(loaded?.compacted ?? { index: 0, term: 0 }) };
    this.#snapshot = loaded?.snapshot;
    const first = this.#entries[0];
    if (first !== undefined && first.index !== this.#compacted.index + 1) {
      throw invariantViolation(
        `the log starts at ${first.index}, but was compacted at ${this.#compacted.index}`,
      );
    }
  }

  firstIndex(): number {
    return this.#compacted.index + 1;
  }

  lastIndex(): number {
    return this.#compacted.index + this.#entries.length;
  }

  term(index: number): number | undefined {
    if (index === this.#compacted.index) return this.#compacted.term;
    if (index < this.#compacted.index) return undefined;
    return this.#entries[this.#position(index)]?.term;
  }

  entries(low: number, high: number, maxBytes: number): readonly Entry[] {
    if (low < this.firstIndex() || high > this.lastIndex() + 1) {
      throw invariantViolation(
        `requested entries ${low} to ${high - 1}, but the log has ${this.firstIndex()} to ${this.lastIndex()}`,
      );
    }
    return sliceBytes(this.#entries, this.#position(low), this.#position(high), maxBytes);
  }

  snapshot(): SnapshotMeta | undefined {
    return this.#snapshot;
  }

  /** Replaces everything from the first entry's index onwards, like `DurableLog.append`. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    if (first.index < this.firstIndex() || first.index > this.lastIndex() + 1) {
      throw invariantViolation(`entry ${first.index} would leave a gap after ${this.lastIndex()}`);
    }
    this.#entries.length = this.#position(first.index);
    for (const entry of entries) this.#entries.push(entry);
  }

  /** Replaces the whole log with a snapshot received from the leader. */
  install(snapshot: SnapshotMeta): void {
    this.#entries = [];
    this.#compacted = { index: snapshot.index, term: snapshot.term };
    this.#snapshot = snapshot;
  }

  /** Records a snapshot of this node's own state. The entries remain until `compact` is called. */
  setSnapshot(snapshot: SnapshotMeta): void {
    if (this.term(snapshot.index) !== snapshot.term) {
      throw invariantViolation(`the snapshot at ${snapshot.index} does not match the log`);
    }
    if (snapshot.index > (this.#snapshot?.index ?? 0)) this.#snapshot = snapshot;
  }

  compact(toIndex: number): void {
    if (toIndex <= this.#compacted.index) return;
    if (toIndex > (this.#snapshot?.index ?? 0)) {
      throw invariantViolation(
        `cannot compact the log to index ${toIndex}, which is beyond the newest snapshot`,
      );
    }
    const term = this.term(toIndex);
    if (term === undefined)
      throw invariantViolation(
        `cannot compact the log to index ${toIndex}, which is not in the log`,
      );
    // Copy the remaining entries so that the dropped ones, which may be large, are freed at once. The copy is cheap
    // because few entries remain and compaction is rare.
    this.#entries = this.#entries.slice(this.#position(toIndex) + 1);
    this.#compacted = { index: toIndex, term };
  }

  #position(index: number): number {
    return index - this.#compacted.index - 1;
  }
}

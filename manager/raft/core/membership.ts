import { changeConf, isMember, isVoter } from './conf-change.ts';
import { decodeConfChange } from './conf-codec.ts';
import { invariantViolation } from './invariant.ts';
import type { RaftLog } from './log.ts';
import type { ConfState, Entry, RaftId, SnapshotMeta } from './types.ts';

/** Page size for scanning committed entries for membership changes. */
const SCAN_BYTES = 1 << 20;

/**
 * The cluster configuration as of the last applied membership change. A change takes effect when it is applied rather
 * than when it is appended, so an uncommitted change never has to be rolled back.
 */
export class Membership {
  readonly #id: RaftId;
  #conf: ConfState;
  /** Index of the last entry reflected in `#conf`. */
  #index: number;
  /** Log indexes of the membership changes that were returned to the caller for applying but are not applied yet. */
  #out: number[] = [];

  constructor(id: RaftId, conf: ConfState, index: number) {
    this.#id = id;
    this.#conf = conf;
    this.#index = index;
  }

  get conf(): ConfState {
    return this.#conf;
  }

  isVoter(): boolean {
    return isVoter(this.#conf, this.#id);
  }

  /**
   * Reports whether all committed membership changes have been applied. Counting votes with an outdated configuration
   * could elect a second leader alongside one elected by the new configuration.
   */
  isCurrent(log: RaftLog): boolean {
    if (this.#out.length > 0) return false;
    const end = log.commit + 1;
    for (let next = log.applying + 1; next < end; ) {
      const page = log.slice(next, end, SCAN_BYTES);
      if (page === undefined)
        throw invariantViolation(`entry ${next} was compacted before it was applied`);
      if (page.some(isConfChange)) return false;
      next += page.length;
    }
    return true;
  }

  handedOut(entries: readonly Entry[]): void {
    for (const entry of entries) if (isConfChange(entry)) this.#out.push(entry.index);
  }

  /** Applies a membership change. Returns false if a restored snapshot already includes it. */
  apply(entry: Entry): boolean {
    if (!isConfChange(entry))
      throw invariantViolation(`entry ${entry.index} is not a membership change`);
    if (entry.index <= this.#index) return false;
    if (this.#out[0] !== entry.index) {
      throw invariantViolation(`the membership change at ${entry.index} is applied out of order`);
    }
    this.#out.shift();
    this.#conf = changeConf(this.#conf, decodeConfChange(entry.data));
    this.#index = entry.index;
    return true;
  }

  checkApplied(index: number): void {
    const first = this.#out[0];
    if (first !== undefined && first <= index) {
      throw invariantViolation(
        `entries were applied up to ${index} without the membership change at ${first}`,
      );
    }
  }

  /**
   * Reports whether a snapshot can replace this node's state. A member that the leader still replicates to has not been
   * removed, so the member rejects a snapshot whose configuration omits it. A joining node accepts any snapshot,
   * because the snapshot may predate the join.
   */
  accepts(snapshot: SnapshotMeta): boolean {
    return !isMember(this.#conf, this.#id) || isMember(snapshot.confState, this.#id);
  }

  restore(snapshot: SnapshotMeta): void {
    this.#conf = snapshot.confState;
    this.#index = snapshot.index;
    this.#out = [];
  }
}

function isConfChange(entry: Entry): boolean {
  return entry.type === 'conf-change';
}

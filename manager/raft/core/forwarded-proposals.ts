import type { RaftLog } from './log.ts';
import type { Output } from './output.ts';
import type { ProposeReply, RaftId, RaftOptions } from './types.ts';

/** Timeout of a forwarded proposal, in election timeouts. A healthy leader commits in a fraction of one. */
const TIMEOUT_FACTOR = 4;

type Pending = {
  readonly deadline: number;
  /** The log position that the leader of `term` assigned. Undefined until the leader replies. */
  place: Readonly<{ term: number; first: number; last: number }> | undefined;
};

/**
 * Tracks the proposals that this node forwarded to its leader. Each has one of three outcomes:
 * - `committed`: the committed log contains exactly those entries.
 * - `refused`: the entries are in no log and never will be.
 * - `unknown`: the request or its reply may have been lost, so a retry may apply the proposal twice (but see Sessions).
 */
export class ForwardedProposals {
  readonly #max: number;
  readonly #timeoutTicks: number;
  readonly #pending = new Map<number, Pending>();
  #nextId: number;
  #now = 0;

  constructor(firstId: number, options: RaftOptions) {
    this.#nextId = firstId;
    this.#max = options.maxPendingReads;
    this.#timeoutTicks = TIMEOUT_FACTOR * options.electionTicks;
  }

  get isWaiting(): boolean {
    return this.#pending.size > 0;
  }

  /** Registers a proposal and returns its request id, or undefined if too many are pending. */
  add(): number | undefined {
    if (this.#spread() >= this.#max) return undefined;
    const requestId = this.#nextId++;
    const deadline = this.#now + this.#timeoutTicks;
    this.#pending.set(requestId, { deadline, place: undefined });
    return requestId;
  }

  /**
   * Returns the number of request ids issued since the oldest pending request. The result must not exceed the number of
   * ids that the leader retains in `SeenRequests`.
   */
  #spread(): number {
    for (const oldest of this.#pending.keys()) return this.#nextId - oldest;
    return 0;
  }

  tick(output: Output): void {
    this.#now++;
    for (const [requestId, { deadline }] of this.#pending) {
      if (deadline > this.#now) break; // `#pending` is ordered by deadline
      this.#pending.delete(requestId);
      output.forwarded({ requestId, outcome: 'unknown', reason: 'timed-out' });
    }
  }

  onReply({ requestId, result }: ProposeReply, output: Output): void {
    const pending = this.#pending.get(requestId);
    // Ignore a second reply. The request was duplicated in transit and the copy was handled separately.
    if (pending === undefined || pending.place !== undefined) return;
    if (result.kind === 'accepted') {
      pending.place = result;
      return;
    }
    this.#pending.delete(requestId);
    output.forwarded({ requestId, outcome: 'refused', reason: result.reason });
  }

  /**
   * Resolves the proposals whose log index is at or below `index`. If a snapshot has replaced their entries, the
   * outcome cannot be determined and is `unknown`.
   */
  handedOut(index: number, log: RaftLog, output: Output): void {
    for (const [requestId, { place }] of this.#pending) {
      if (place === undefined || place.last > index) continue;
      this.#pending.delete(requestId);
      const { term, first, last } = place;
      if (log.matches(last, term)) {
        output.forwarded({ requestId, outcome: 'committed', first, last });
      } else if (isOther(log.term(first), term)) {
        output.forwarded({ requestId, outcome: 'refused', reason: 'overwritten' });
      } else {
        output.forwarded({ requestId, outcome: 'unknown', reason: 'leader-changed' });
      }
    }
  }

  /**
   * Fails unanswered proposals as `unknown`. Proposals that have a log position keep waiting, because the log
   * determines their outcome.
   */
  leaderChanged(output: Output): void {
    for (const [requestId, { place }] of this.#pending) {
      if (place !== undefined) continue;
      this.#pending.delete(requestId);
      output.forwarded({ requestId, outcome: 'unknown', reason: 'leader-changed' });
    }
  }
}

/**
 * Deduplicates forwarded proposals. It holds the request ids of the last term in which this node received a proposal as
 * leader, and keeps them after the node steps down. A duplicate that is still in transit must be neither appended nor
 * refused. Otherwise the outcome `refused` would not guarantee that the proposal is in no log.
 */
export class SeenRequests {
  readonly #maxEach: number;
  readonly #seen = new Map<RaftId, Set<number>>();
  #term = 0;

  constructor(maxEach: number) {
    this.#maxEach = maxEach;
  }

  observeLeaderTerm(term: number): void {
    if (term === this.#term) return;
    this.#term = term;
    this.#seen.clear();
  }

  /**
   * Records a request and reports whether it is new. Returns false for an untracked term, because this node may have
   * restarted since then.
   */
  isNew(term: number, from: RaftId, requestId: number): boolean {
    if (term !== this.#term) return false;
    const seen = this.#seen.get(from) ?? new Set();
    if (seen.has(requestId)) return false;
    seen.add(requestId);
    this.#seen.set(from, seen);
    if (seen.size > this.#maxEach) {
      for (const oldest of seen) {
        seen.delete(oldest);
        break;
      }
    }
    return true;
  }
}

function isOther(found: number | undefined, term: number): boolean {
  return found !== undefined && found !== term;
}

import type { RaftId } from './types.ts';

/**
 * A read that is waiting at the leader. `from` is the requesting node, and `key` is that node's context or request id.
 */
export type PendingRead = Readonly<{ from: RaftId; key: number }>;
export type ConfirmedRead = PendingRead & Readonly<{ index: number }>;

/**
 * The leader's queue of linearizable reads (ReadIndex, dissertation 6.4). Each read waits for a heartbeat round. The
 * round records the commit index and uses a new sequence number, so only replies to heartbeats sent *after* the read
 * arrived can confirm it. A retry counts as a new read and gets a new sequence number, because otherwise an old reply
 * could confirm it.
 */
export class ReadQueue {
  readonly #max: number;
  #waiting: PendingRead[] = [];
  #confirming: (ConfirmedRead & { seq: number })[] = [];
  #seq = 0;

  constructor(max: number) {
    this.#max = max;
  }

  /** Sequence number of the latest heartbeat round that confirms reads. Every heartbeat carries this number. */
  get seq(): number {
    return this.#seq;
  }

  hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /** Queues a read. Returns false if too many are pending. */
  add(read: PendingRead): boolean {
    if (this.#waiting.length + this.#confirming.length >= this.#max) return false;
    this.#waiting.push(read);
    return true;
  }

  /** Advances the sequence number without assigning any reads to it. */
  skipPosition(): void {
    this.#seq++;
  }

  /** Starts a round for the waiting reads. The caller must then send heartbeats to all members. */
  startRound(commit: number): void {
    this.#seq++;
    for (const read of this.#waiting) {
      this.#confirming.push({ ...read, index: commit, seq: this.#seq });
    }
    this.#waiting = [];
  }

  /** Removes and returns the waiting reads that can be answered without a round. */
  takeWaiting(commit: number, needsNoRound: (from: RaftId) => boolean): ConfirmedRead[] {
    const reads: ConfirmedRead[] = [];
    const rest: PendingRead[] = [];
    for (const read of this.#waiting) {
      if (needsNoRound(read.from)) reads.push({ ...read, index: commit });
      else rest.push(read);
    }
    this.#waiting = rest;
    return reads;
  }

  /** Removes and returns the reads up to sequence number `seq`, which a quorum has acknowledged. */
  takeConfirmed(seq: number): readonly ConfirmedRead[] {
    let count = 0;
    while (count < this.#confirming.length && (this.#confirming[count]?.seq ?? 0) <= seq) count++;
    return count === 0 ? [] : this.#confirming.splice(0, count);
  }

  /** Removes and returns all pending reads. Called when leadership ends. */
  drain(): PendingRead[] {
    const reads = [...this.#confirming, ...this.#waiting];
    this.#confirming = [];
    this.#waiting = [];
    return reads;
  }
}

/**
 * Tracks the reads that this node forwarded to its leader. Each read has a unique request id. The ids start at a random
 * value, so that a late reply from before a restart cannot confirm a newer read.
 */
export class ForwardedReads {
  readonly #max: number;
  readonly #timeoutTicks: number;
  readonly #pending = new Map<number, { context: number; deadline: number }>();
  #nextId: number;
  #now = 0;

  constructor(firstId: number, max: number, timeoutTicks: number) {
    this.#nextId = firstId;
    this.#max = max;
    this.#timeoutTicks = timeoutTicks;
  }

  get isWaiting(): boolean {
    return this.#pending.size > 0;
  }

  /** Registers a read and returns its request id, or undefined if too many are pending. */
  add(context: number): number | undefined {
    if (this.#pending.size >= this.#max) return undefined;
    const requestId = this.#nextId++;
    this.#pending.set(requestId, { context, deadline: this.#now + this.#timeoutTicks });
    return requestId;
  }

  /** Removes an answered request and returns its context, or undefined if it was already dropped. */
  take(requestId: number): number | undefined {
    const read = this.#pending.get(requestId);
    this.#pending.delete(requestId);
    return read?.context;
  }

  /** Advances time by one tick and returns the contexts of the reads that timed out. */
  tick(): number[] {
    this.#now++;
    const expired: number[] = [];
    for (const [requestId, { context, deadline }] of this.#pending) {
      if (deadline > this.#now) break; // `#pending` is ordered by deadline
      expired.push(context);
      this.#pending.delete(requestId);
    }
    return expired;
  }

  /** Removes all pending reads and returns their contexts. Called when the leader changes. */
  drain(): number[] {
    const contexts = [...this.#pending.values()].map(({ context }) => context);
    this.#pending.clear();
    return contexts;
  }
}

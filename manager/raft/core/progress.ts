import { Inflights } from './inflights.ts';
import type { ConfState, ProgressState, ProgressView, RaftId, RaftOptions } from './types.ts';

/** The SEND_* levels specify what the leader sends to a member when it next builds its outgoing messages. */
export const SEND_NOTHING = 0;
/** Send an append if there are new entries or the commit index has advanced. */
export const SEND_UPDATES = 1;
/** Send an append even if it is empty, because the reply reveals the member's log position. */
export const SEND_ALWAYS = 2;
type Send = typeof SEND_NOTHING | typeof SEND_UPDATES | typeof SEND_ALWAYS;

/**
 * Maximum number of fallbacks from `replicate` to `probe` per heartbeat interval. Each fallback can resend a whole
 * window of appends, and each of those can be rejected again if it arrives out of order. Without a limit, reordering
 * could multiply the traffic.
 */
const MAX_SETBACKS = 2;

/**
 * The leader's replication state for one member.
 *
 * - `probe`: the point where the logs match is unknown. The leader sends one append and waits for an append reply or
 *   heartbeat reply before sending the next.
 * - `replicate`: appends are pipelined, limited by the `inflights` window.
 * - `snapshot`: a snapshot is being sent. No appends are sent until it is reported or acknowledged.
 *
 * `match < next` always holds. Entries below `next` have been sent, and entries up to `match` are on the member's disk.
 */
export class Progress {
  state: ProgressState = 'probe';
  match = 0;
  next: number;
  /** Index of the snapshot being sent in the `snapshot` state. */
  pendingSnapshot = 0;
  /** Whether the member has responded since the last quorum check. */
  recentActive = false;
  /** Set while a probe is outstanding or the window is full. A reply resumes sending. */
  paused = false;
  /** Highest commit index sent to the member in an append. */
  sentCommit = 0;
  /** Highest read sequence number that the member has acknowledged. */
  readAck = 0;
  send: Send = SEND_NOTHING;
  /** Number of rejections in the `replicate` state since the last heartbeat. */
  setbacks = 0;
  readonly inflights: Inflights;

  constructor(next: number, options: RaftOptions) {
    this.next = next;
    this.inflights = new Inflights(options.maxInflightMessages, options.maxInflightBytes);
  }

  requestSend(send: Send): void {
    if (send > this.send) this.send = send;
  }

  /**
   * Reports whether pipelining can resume. After too many rejections, the member stays in `probe` until the next
   * heartbeat.
   */
  mayReplicate(): boolean {
    return this.setbacks < MAX_SETBACKS;
  }

  isPaused(): boolean {
    return this.state === 'snapshot' || this.paused;
  }

  becomeProbe(): void {
    // Probe from the end of a pending snapshot, which may have arrived without being acknowledged.
    const after = this.state === 'snapshot' ? this.pendingSnapshot : 0;
    this.#reset('probe');
    this.next = Math.max(this.match, after) + 1;
    this.sentCommit = Math.min(this.sentCommit, this.match);
  }

  becomeReplicate(): void {
    this.#reset('replicate');
    this.next = this.match + 1;
  }

  becomeSnapshot(index: number): void {
    this.#reset('snapshot');
    this.pendingSnapshot = index;
    this.next = index + 1;
    this.sentCommit = index;
  }

  /** Records an acknowledgement of all entries up to `index`. Returns false if it is stale. */
  update(index: number): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    this.paused = false;
    return true;
  }

  /**
   * Handles the rejection of an append whose `prevIndex` was `rejected`. `hint` is the best guess of where the logs
   * match. Returns false if the rejection is stale.
   */
  decrease(rejected: number, hint: number): boolean {
    if (this.state === 'replicate') {
      // With pipelining, `next` does not identify the rejected append. An index at or below `match` has since been
      // acknowledged, and an index at or past `next` belongs to an earlier pipeline.
      if (rejected <= this.match || rejected >= this.next) return false;
      this.setbacks++;
      this.next = this.match + 1;
    } else {
      if (this.next - 1 !== rejected) return false;
      this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
      this.paused = false;
    }
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
    return true;
  }

  /**
   * Records a sent append of `count` entries and `bytes` bytes that starts at `next` and carries the commit index
   * `commit`.
   */
  sent(count: number, bytes: number, commit: number): void {
    const last = this.next - 1 + count;
    if (this.state === 'replicate') {
      if (count > 0) {
        this.next = last + 1;
        this.inflights.add(last, bytes);
      }
      this.paused = this.inflights.full();
    } else {
      // Pause even after an empty probe. Otherwise every commit would send another unanswered probe.
      this.paused = true;
    }
    this.sentCommit = Math.max(this.sentCommit, Math.min(commit, last));
  }

  view(id: RaftId, { learners }: ConfState, isSelf: boolean): ProgressView {
    return {
      id,
      learner: learners.includes(id),
      state: this.state,
      match: this.match,
      next: this.next,
      recentActive: isSelf || this.recentActive,
      inflight: this.inflights.count,
    };
  }

  #reset(state: ProgressState): void {
    this.state = state;
    this.pendingSnapshot = 0;
    this.paused = false;
    this.inflights.clear();
  }
}

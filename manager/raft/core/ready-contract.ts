import { invariantViolation } from './invariant.ts';
import type { RaftLog } from './log.ts';
import type { Entry, HardState, Message, RaftId, Ready } from './types.ts';

/**
 * Checks every `Ready` against its documented rules before it is returned, so that a bug in the core stops the node
 * instead of corrupting data. The caller's obligations are checked elsewhere, in `advance` (RaftLog.stableTo and
 * snapshotStable) and `applied` (RaftLog.appliedTo and Membership).
 *
 * The checks cost one comparison per entry and message, and allocate nothing.
 */
export class ReadyContract {
  readonly #log: RaftLog;
  #term: number;
  #vote: RaftId | undefined;
  #commit: number;
  #handedOut: number;

  constructor(log: RaftLog, { term, vote, commit }: HardState, applied: number) {
    this.#log = log;
    this.#term = term;
    this.#vote = vote;
    this.#commit = commit;
    this.#handedOut = applied;
  }

  check(ready: Ready): void {
    const votesMoved = this.#checkHardState(ready.hardState);
    const writes = ready.entries.length > 0 || ready.snapshot !== undefined;
    if ((votesMoved || writes) && !ready.mustSync)
      throw invariantViolation('a Ready that changes the term, vote or log does not set mustSync');
    for (const message of ready.messages) this.#checkBeforeSync(message, votesMoved);
    for (const message of ready.messagesAfterSync) this.#checkAfterSync(message);
    this.#checkEntries(ready);
    this.#checkCommitted(ready);
  }

  /**
   * Checks that the term and commit index never decrease and that there is one vote per term. Returns true if the term
   * or vote changed.
   */
  #checkHardState(next: HardState | undefined): boolean {
    if (next === undefined) return false;
    const { term, vote, commit } = next;
    if (term < this.#term)
      throw invariantViolation(`the term decreased from ${this.#term} to ${term}`);
    if (term === this.#term && this.#vote !== undefined && vote !== this.#vote) {
      throw invariantViolation(
        `this member cast a second vote in term ${term}: for ${this.#vote}, then for ${vote}`,
      );
    }
    if (commit < this.#commit)
      throw invariantViolation(`the commit index decreased from ${this.#commit} to ${commit}`);
    if (commit > this.#log.lastIndex()) {
      throw invariantViolation(
        `entry ${commit} is committed but the log ends at ${this.#log.lastIndex()}`,
      );
    }
    const votesMoved = term !== this.#term || vote !== this.#vote;
    this.#term = term;
    this.#vote = vote;
    this.#commit = commit;
    return votesMoved;
  }

  /** Checks rule 1 of `Ready`: a message sent before the sync must not confirm state that a crash could lose. */
  #checkBeforeSync(message: Message, votesMoved: boolean): void {
    switch (message.type) {
      case 'append-reply':
        if (!message.rejected && message.index > this.#log.stableIndex()) {
          throw invariantViolation(
            `entry ${message.index} would be acknowledged before it is on disk`,
          );
        }
        break;
      case 'vote':
      case 'vote-reply':
        if (votesMoved) throw invariantViolation('a vote would be sent before it is on disk');
        break;
      default:
        break;
    }
    this.#checkTerm(message);
  }

  /**
   * Checks rule 3 of `Ready`: whatever a message confirms is in this `Ready` or already on disk.
   *
   * Replies to the leader of an earlier term are exempt, because the next leader may have replaced the acknowledged
   * entries before this `Ready` was built. The exemption is safe. The next leader lacks those entries, so the members
   * that elected it had not acknowledged them before voting. The members that did acknowledge them therefore cannot
   * form a majority.
   */
  #checkAfterSync(message: Message): void {
    this.#checkTerm(message);
    if (message.term !== this.#term) return;
    if (message.type === 'append-reply' && !message.rejected) {
      if (message.index > this.#log.lastIndex()) {
        throw invariantViolation(
          `entry ${message.index} would be acknowledged, but is beyond the end of the log`,
        );
      }
    } else if (message.type === 'vote-reply' && message.granted) {
      if (this.#vote !== message.to)
        throw invariantViolation(`a vote for ${message.to} would be granted without being stored`);
    }
  }

  #checkTerm({ type, term }: Message): void {
    // Pre-votes carry a future term.
    if (type === 'pre-vote' || type === 'pre-vote-reply') return;
    if (term > this.#term)
      throw invariantViolation(
        `a ${type} message has term ${term}, but the stored term is ${this.#term}`,
      );
  }

  /** Checks rule 2 of `Ready`: the entries are contiguous and replace nothing that may have been applied. */
  #checkEntries({ entries, snapshot }: Ready): void {
    const first = entries[0];
    if (first === undefined) return;
    if (first.index <= this.#handedOut) {
      throw invariantViolation(
        `entry ${first.index} is overwritten after it was returned for applying`,
      );
    }
    if (snapshot !== undefined && first.index !== snapshot.index + 1) {
      throw invariantViolation(
        `entry ${first.index} does not follow the snapshot at ${snapshot.index}`,
      );
    }
    this.#checkRun(entries, first.index, this.#log.lastIndex());
  }

  /**
   * Checks rule 5 of `Ready`: entries are handed out in order, exactly once, and only when they are committed and
   * locally durable.
   */
  #checkCommitted({ committedEntries, snapshot }: Ready): void {
    if (snapshot !== undefined) this.#handedOut = snapshot.index;
    const last = this.#handedOut + committedEntries.length;
    if (committedEntries.length === 0) return;
    if (last > Math.min(this.#commit, this.#log.stableIndex())) {
      throw invariantViolation(`entry ${last} would be applied before it is committed and durable`);
    }
    this.#checkRun(committedEntries, this.#handedOut + 1, last);
    this.#handedOut = last;
  }

  #checkRun(entries: readonly Entry[], first: number, last: number): void {
    let index = first;
    let term = 0;
    for (const entry of entries) {
      if (entry.index !== index++ || entry.term < term || entry.term > this.#term) {
        throw invariantViolation(`entry ${entry.index} of term ${entry.term} is out of order`);
      }
      term = entry.term;
    }
    if (index !== last + 1)
      throw invariantViolation(`the entries of a Ready end at ${index - 1} and not at ${last}`);
  }
}

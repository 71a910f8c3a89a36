import type { RaftLog } from './log.ts';
import type { Membership } from './membership.ts';
import type { AppendResult, Messenger } from './messenger.ts';
import type { AppendRequest, Heartbeat, SnapshotMeta, SnapshotRequest } from './types.ts';

/** The reply to a leader of an older term. Only the newer term in the envelope matters. */
export const OLD_TERM: AppendResult = { index: 0, rejected: true, hintIndex: 0, hintTerm: 0 };

function accepted(index: number): AppendResult {
  return { index, rejected: false, hintIndex: 0, hintTerm: 0 };
}

/** Handles the leader's messages on a follower. The messages must be from the current term. */
export class Follower {
  readonly #log: RaftLog;
  readonly #membership: Membership;
  readonly #messenger: Messenger;

  constructor(log: RaftLog, membership: Membership, messenger: Messenger) {
    this.#log = log;
    this.#membership = membership;
    this.#messenger = messenger;
  }

  onAppend(request: AppendRequest): void {
    this.#messenger.answerAppend(request.from, request.term, takeAppend(this.#log, request));
  }

  onSnapshot({ from, term, snapshot }: SnapshotRequest): void {
    const answer = takeSnapshot(this.#log, this.#membership, snapshot);
    this.#messenger.answerAppend(from, term, answer);
  }

  onHeartbeat({ from, term, commit, readSeq }: Heartbeat): void {
    this.#log.commitTo(commit);
    this.#messenger.answerHeartbeat(from, term, readSeq);
  }
}

/** Implements the receiver's side of AppendEntries (Raft paper, figure 2). */
function takeAppend(log: RaftLog, request: AppendRequest): AppendResult {
  const { prevIndex, prevTerm, commit, entries } = request;
  // The append is stale because it starts below the commit index. Report the commit index instead.
  if (prevIndex < log.commit) return accepted(log.commit);
  const matchIndex = log.tryAppend(prevIndex, prevTerm, entries);
  if (matchIndex !== undefined) {
    // Commit only up to the end of this append. Later entries may come from another leader.
    log.commitTo(Math.min(commit, matchIndex));
    return accepted(matchIndex);
  }
  const hint = log.findConflict(Math.min(prevIndex, log.lastIndex()), prevTerm);
  return { index: prevIndex, rejected: true, hintIndex: hint.index, hintTerm: hint.term };
}

/** Handles a snapshot, which the leader sends if it has compacted entries that this node needs. */
function takeSnapshot(log: RaftLog, membership: Membership, snapshot: SnapshotMeta): AppendResult {
  const { index, term } = snapshot;
  if (index <= log.commit || !membership.accepts(snapshot)) return accepted(log.commit);
  if (log.matches(index, term)) {
    // The log already contains the snapshot's last entry, and committing that entry is cheaper than restoring the
    // snapshot.
    log.commitTo(index);
    return accepted(index);
  }
  log.restore(snapshot);
  membership.restore(snapshot);
  return accepted(index);
}

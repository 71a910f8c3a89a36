import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';

/** The manager's interface to Raft. The core, log and peer connections run in a worker thread. */
export interface Consensus {
  status(): ConsensusStatus;
  /**
   * Appends one entry and resolves with its index once it is committed and applied. Throws NotLeaderError or ShoalError
   * `resource-exhausted` if the entry was not appended, and `unknown-outcome` if leadership was lost after it was
   * appended.
   */
  propose(data: Uint8Array, signal?: AbortSignal): Promise<number>;
  /**
   * Resolves once this replica has applied everything that was committed at the time of the call, which makes
   * subsequent reads linearizable. Throws ShoalError `unavailable` if no leader responds in time.
   */
  readBarrier(signal?: AbortSignal): Promise<number>;
  /**
   * Adds a member as a learner, which is promoted automatically once it has caught up. For an existing member, this
   * keeps the role and updates the addresses. Leader only.
   */
  addMember(member: RaftMember, signal?: AbortSignal): Promise<void>;
  /** Removes a member. Throws `failed-precondition` if the remaining members could not form a quorum. Leader only. */
  removeMember(raftId: string, signal?: AbortSignal): Promise<void>;
  /** Transfers leadership to `raftId`, or by default to the most up-to-date member. */
  transferLeadership(raftId?: string, signal?: AbortSignal): Promise<void>;
  /**
   * Calls `listener` with the current status and then on every change, without skipping any. Returns a function that
   * unsubscribes.
   */
  onStatus(listener: (status: ConsensusStatus) => void): () => void;
  close(): Promise<void>;
}

export type ConsensusStatus = Readonly<{
  raftId: string;
  term: number;
  /** True once this leader has applied the first entry of its term, so its store is up to date. */
  isLeader: boolean;
  leaderRaftId: string | undefined;
  members: readonly MemberStatus[];
  appliedIndex: number;
  commitIndex: number;
  /** Time of the last contact with the leader, in monotonic milliseconds. On the leader, it is the current time. */
  leaderHeardAtMs: number;
  /** Set once this member has been removed from the cluster. It must not rejoin under this Raft id. */
  removed?: true;
  /** Set while this member's disk is full. The member does not take part in Raft and has no leader. */
  withoutRoom?: true;
}>;

export type MemberStatus = Readonly<{
  member: RaftMember;
  learner: boolean;
  /** Only the leader tracks activity. A follower reports true for the leader and for itself. */
  active: boolean;
  matchIndex: number;
}>;

/** The replicated state machine. Its methods are called one at a time, in log order. */
export interface StateMachine {
  apply(index: number, data: Uint8Array): void;
  /**
   * Returns the state as of the last applied entry, in chunks smaller than 1 MiB. The chunks are encoded lazily but
   * must not reflect later changes.
   */
  snapshot(): Iterable<Uint8Array>;
  restore(index: number, chunks: Iterable<Uint8Array>): void;
  /**
   * Used instead of `restore` if it exists. Each step of the iterator does a small part of the work, and only the last
   * step changes the visible state. No other method is called between the steps.
   */
  restoreInSteps?(index: number, chunks: Iterable<Uint8Array>): Iterator<void>;
}

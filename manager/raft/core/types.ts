/**
 * Types of the consensus core: its input (messages, entries, configurations), its output (`Ready`) and its interface
 * (`Raft`). The storage interfaces are in durable-log.ts.
 *
 * Terms and indexes are safe integers, and 0 means "none". Byte limits count the payload plus a fixed overhead per
 * entry (see `entryBytes` in log.ts).
 */
import { isId } from '../../../shared/ids.ts';

declare const raftIdBrand: unique symbol;
/** A member's Raft identity: 25 random characters of [0-9a-z]. It is never reused after the member is removed. */
export type RaftId = string & { readonly [raftIdBrand]: 'RaftId' };

/** Validates a Raft id. Ids are validated once on input and trusted after that. */
export function parseRaftId(raw: string): RaftId {
  if (!isId(raw))
    throw new RangeError(`cannot parse Raft ID "${raw}": expected 25 characters from [0-9a-z]`);
  return raw as RaftId;
}

// ---- Log entries, persistent state and membership ----

/** A `normal` entry without data is the no-op that a new leader appends. Applying it has no effect. */
export type EntryType = 'normal' | 'conf-change';
export type Entry = Readonly<{
  term: number;
  index: number;
  type: EntryType;
  data: Uint8Array;
}>;

/**
 * The state that must survive a crash in addition to the log. `vote` is the candidate that this node voted for in
 * `term`. `commit` is a hint that may lag after a crash. If it points past the end of the log, entries have been lost.
 */
export type HardState = Readonly<{ term: number; vote: RaftId | undefined; commit: number }>;

/**
 * The cluster membership. Learners receive the log but do not count towards a quorum. No member is both a learner and a
 * voter.
 *
 * The last three fields are set only during a joint configuration (dissertation 4.3):
 * - `votersOutgoing` is the old half. Commits and elections also need its majority.
 * - `learnersNext` lists the old voters that become learners when the joint configuration ends.
 * - `autoLeave` makes the leader leave the joint configuration as soon as it is applied.
 */
export type ConfState = Readonly<{
  voters: readonly RaftId[];
  learners: readonly RaftId[];
  votersOutgoing: readonly RaftId[];
  learnersNext: readonly RaftId[];
  autoLeave: boolean;
}>;

/**
 * A change to a single member. `add-voter` promotes a learner and `add-learner` demotes a voter. `context` is opaque
 * data from the caller, such as an address, that is stored in the entry.
 */
export type ConfChange = Readonly<{
  kind: 'add-voter' | 'add-learner' | 'remove';
  id: RaftId;
  context: Uint8Array;
}>;
/** Changes several members at once through a joint configuration. Each may appear only once. */
export type EnterJoint = Readonly<{
  kind: 'enter-joint';
  changes: readonly ConfChange[];
  /** If true, the leader proposes `leave-joint` automatically. Otherwise the caller must propose it. */
  autoLeave: boolean;
}>;
export type LeaveJoint = Readonly<{ kind: 'leave-joint' }>;
/** The payload of a `conf-change` entry. */
export type ConfTransition = ConfChange | EnterJoint | LeaveJoint;

/**
 * The last index and term that a snapshot covers, and the membership at that point. The body never passes through the
 * core. The transport streams it alongside the `snapshot` message and passes that message to `step` only after the
 * whole body has been received and verified.
 */
export type SnapshotMeta = Readonly<{ index: number; term: number; confState: ConfState }>;

// ---- Messages between Raft members ----

type Envelope = Readonly<{ from: RaftId; to: RaftId; term: number }>;

/** `transfer` marks a campaign that the leader requested. Voters then ignore that leader's lease. */
export type VoteRequest = Envelope &
  Readonly<{ type: 'pre-vote' | 'vote'; lastIndex: number; lastTerm: number; transfer: boolean }>;
/**
 * A granted pre-vote carries the requested term, and a rejection carries the voter's own term. (commit, commitTerm)
 * identifies the voter's last committed entry. A candidate that has this entry can treat it as committed too. This
 * matters if the entry is a membership change that the voter has already applied (see Membership).
 */
export type VoteReply = Envelope &
  Readonly<{
    type: 'pre-vote-reply' | 'vote-reply';
    granted: boolean;
    commit: number;
    commitTerm: number;
  }>;
export type AppendRequest = Envelope &
  Readonly<{
    type: 'append';
    prevIndex: number;
    prevTerm: number;
    commit: number;
    entries: readonly Entry[];
  }>;
/**
 * If accepted, `index` is the highest index that matches the leader's log and is durable on the sender. If rejected,
 * `index` is the rejected `prevIndex`, and (hintIndex, hintTerm) is the last entry in the sender's log that could
 * match. The hint lets the leader skip whole terms (dissertation 5.3, page 8).
 */
export type AppendReply = Envelope &
  Readonly<{
    type: 'append-reply';
    index: number;
    rejected: boolean;
    hintIndex: number;
    hintTerm: number;
  }>;
/** `readSeq` is the leader's latest read sequence number. The reply echoes it. */
export type Heartbeat = Envelope & Readonly<{ type: 'heartbeat'; commit: number; readSeq: number }>;
export type HeartbeatReply = Envelope & Readonly<{ type: 'heartbeat-reply'; readSeq: number }>;
export type SnapshotRequest = Envelope & Readonly<{ type: 'snapshot'; snapshot: SnapshotMeta }>;
export type TimeoutNow = Envelope & Readonly<{ type: 'timeout-now' }>;
/** The requesting node picks a new `requestId` for each read and each retry. */
export type ReadIndexRequest = Envelope & Readonly<{ type: 'read-index'; requestId: number }>;
export type ReadIndexReply = Envelope &
  Readonly<{ type: 'read-index-reply'; requestId: number; index: number }>;
/**
 * A batch of proposals that a member forwards to its leader. Only the leader of `term` may append it. The sender picks
 * a new `requestId` for each request and each retry.
 */
export type ProposeRequest = Envelope &
  Readonly<{ type: 'propose'; requestId: number; data: readonly Uint8Array[] }>;
/**
 * Reports where the leader appended a forwarded batch of proposals, which does not mean that the batch is committed.
 * Accepted entries have the term of this message.
 */
export type ProposeReply = Envelope &
  Readonly<{ type: 'propose-reply'; requestId: number; result: ProposeResult }>;

export type Message =
  | VoteRequest
  | VoteReply
  | AppendRequest
  | AppendReply
  | Heartbeat
  | HeartbeatReply
  | SnapshotRequest
  | TimeoutNow
  | ReadIndexRequest
  | ReadIndexReply
  | ProposeRequest
  | ProposeReply;
export type MessageType = Message['type'];

// ---- Output of the Raft core: `Ready`, request results and status ----

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';
/** Volatile state: this node's role and its view of the current leader. */
export type SoftState = Readonly<{ role: Role; leader: RaftId | undefined; term: number }>;

/** The read can be served from local state once all entries up to `index` are applied. */
export type ReadState = Readonly<{ context: number; index: number }>;
export type ReadDropReason =
  | 'no-leader' // there was no known leader
  | 'leader-changed' // the leader changed while the read waited, so retry it
  | 'timed-out' // the leader did not reply within an election timeout
  | 'too-many'; // `maxPendingReads` reads are already waiting
export type DroppedRead = Readonly<{ context: number; reason: ReadDropReason }>;

/**
 * The outcome of a batch of proposals that was forwarded to the leader. `refused` means that the batch is in no log and
 * never will be. `unknown` means that it may have been applied or may be applied later, so a retry is safe only if the
 * state machine detects duplicates (see Sessions).
 */
export type ForwardOutcome = Readonly<{ requestId: number }> &
  (
    | Readonly<{ outcome: 'committed'; first: number; last: number }>
    | Readonly<{ outcome: 'refused'; reason: DropReason | 'overwritten' }>
    | Readonly<{ outcome: 'unknown'; reason: 'leader-changed' | 'timed-out' }>
  );
export type ForwardResult =
  | Readonly<{ kind: 'sent'; requestId: number }>
  /**
   * The batch of proposals was not forwarded to the leader. For `is-leader`, call `propose` instead. For `too-large`,
   * the batch exceeds `maxMessageBytes` and must be split. A single payload is never too large.
   */
  | Readonly<{ kind: 'dropped'; reason: 'no-leader' | 'is-leader' | 'too-many' | 'too-large' }>;

/**
 * A batch of work for the caller. Call `ready()`, do the work and call `advance()` before requesting the next batch.
 * The durability of acknowledged writes depends on this order:
 *
 * 1. `messages` can be sent immediately, in parallel with step 2. They confirm nothing that is not yet on disk, and a
 *    leader's appends need no local sync first (dissertation 10.2.1).
 * 2. Write `hardState`, `snapshot` and `entries` to the `DurableLog` in a *single* durable `append`, then add them to
 *    the `LogView`. If only `hardState.commit` changed, `mustSync` is false and the write can be deferred, but no later
 *    than the next batch. (A node whose log has a membership change must still have the previous change marked as
 *    committed after a crash. Its majorities are then at most one change behind and overlap those of the other nodes.)
 * 3. Send `messagesAfterSync` only after step 2. They are votes, acknowledgements of entries, and vote requests that
 *    claim a log position. If the write fails, send none of them and stop.
 * 4. Call `advance()` after step 2. It counts this node's own vote and its own copy of the entries.
 * 5. `committedEntries` are always locally durable already, so they can be applied at any time after `ready()`, in
 *    order and after `snapshot` if there is one. Call `applyConfChange` for each `conf-change` entry, then report
 *    progress with `applied(index)`.
 * 6. Serve each of `readStates` once its `index` is applied, and fail or retry `droppedReads`. `forwarded` has the
 *    outcomes of proposals that were forwarded to the leader.
 *
 * The core checks each `Ready` against these rules (ReadyContract) and also checks the caller's reports. A violation
 * throws, and the node must stop.
 */
export type Ready = Readonly<{
  softState: SoftState | undefined;
  hardState: HardState | undefined;
  snapshot: SnapshotMeta | undefined;
  entries: readonly Entry[];
  mustSync: boolean;
  messages: readonly Message[];
  messagesAfterSync: readonly Message[];
  committedEntries: readonly Entry[];
  readStates: readonly ReadState[];
  droppedReads: readonly DroppedRead[];
  forwarded: readonly ForwardOutcome[];
}>;

export type DropReason =
  | 'not-leader' // send or forward the proposal to the leader
  | 'not-a-member' // the forwarding node is not in the leader's configuration
  | 'transferring' // a leadership transfer is in progress
  | 'uncommitted-limit' // `maxUncommittedBytes` are waiting for a quorum
  | 'conf-change-pending' // the previous membership change is not applied yet
  | 'not-committed-in-term' // a new leader must commit its no-op first
  | 'in-joint' // the current joint configuration must be left first
  | 'learner-behind' // the learner must catch up before it is promoted
  | 'invalid-conf-change'; // the change is a no-op or would leave no voter
/**
 * An accepted proposal occupies indexes `first` to `last` in `term`. It is committed once entries with those indexes
 * and that term are applied.
 */
export type ProposeResult =
  | Readonly<{ kind: 'accepted'; term: number; first: number; last: number }>
  | Readonly<{ kind: 'dropped'; reason: DropReason }>;

export type TransferResult =
  | Readonly<{ kind: 'started' }>
  | Readonly<{ kind: 'refused'; reason: 'not-leader' | 'is-self' | 'not-a-voter' | 'already' }>;

export type ProgressState = 'probe' | 'replicate' | 'snapshot';
export type ProgressView = Readonly<{
  id: RaftId;
  learner: boolean;
  state: ProgressState;
  /** Highest index known to be on the member's disk. */
  match: number;
  next: number;
  /** Whether the member has responded since the last quorum check. */
  recentActive: boolean;
  inflight: number;
}>;
/**
 * Status for operators, metrics, and the node layer's promotion and removal checks. `progress` is empty except on the
 * leader.
 */
export type RaftStatus = Readonly<{
  id: RaftId;
  role: Role;
  term: number;
  vote: RaftId | undefined;
  leader: RaftId | undefined;
  /** Ticks since the last message from the leader, if there is one. Always 0 on the leader. */
  ticksSinceLeader: number;
  commit: number;
  applied: number;
  firstIndex: number;
  lastIndex: number;
  confState: ConfState;
  transferringTo: RaftId | undefined;
  progress: readonly ProgressView[];
}>;

// ---- Options of the Raft core: timeouts, size limits and read mode ----

export type RaftOptions = Readonly<{
  id: RaftId;
  /** Minimum election timeout in ticks. The actual timeout is random in [electionTicks, 2*electionTicks - 1]. */
  electionTicks: number;
  /** Ticks between heartbeats. Must be less than `electionTicks`, and is usually a tenth of it. */
  heartbeatTicks: number;
  preVote: boolean;
  checkQuorum: boolean;
  /** Maximum size of the entries in one append. A single entry may exceed it. */
  maxMessageBytes: number;
  /** Maximum number and total size of unacknowledged appends to one member. */
  maxInflightMessages: number;
  maxInflightBytes: number;
  /** Maximum uncommitted payload on the leader. Further proposals are dropped. */
  maxUncommittedBytes: number;
  /** Maximum size of the entries that have been handed out but not yet reported through `applied`. */
  maxApplyingBytes: number;
  maxPendingReads: number;
  /**
   * `quorum` confirms leadership with a heartbeat round for each batch of reads. `lease` serves reads immediately as
   * long as a quorum has acknowledged a heartbeat sent less than an election timeout ago. Lease mode assumes that all
   * members tick at the same rate, and requires `checkQuorum`.
   */
  readMode: 'quorum' | 'lease';
}>;

// ---- Public interface of the Raft core ----

/** The interface that core.ts implements. No method blocks, performs I/O or reads a clock. */
export interface Raft {
  /** Advances time by one tick. All timeouts are measured in ticks. */
  tick(): void;
  /**
   * Returns the number of ticks (at least 1) until the next tick that can trigger an action. Earlier ticks only advance
   * counters, so the caller can defer them as long as it delivers them before any other input.
   */
  dueTick(): number;
  /** Processes a peer's message. Throws if the message proves that this node or the peer lost data. */
  step(message: Message): void;
  /** Appends a batch atomically on the leader. Other nodes drop the batch and do not forward it. */
  propose(data: readonly Uint8Array[]): ProposeResult;
  /** Forwards a batch to the leader. A later `Ready` reports the outcome in `forwarded`, exactly once. */
  forwardProposal(data: readonly Uint8Array[]): ForwardResult;
  /**
   * Proposes a simple membership change, or entering or leaving a joint configuration. Only the leader accepts changes,
   * one at a time.
   */
  proposeConfChange(change: ConfTransition): ProposeResult;
  /**
   * Applies a committed `conf-change` entry and returns the resulting configuration. Call it for each such entry, in
   * order, before reporting the entry through `applied`. Entries that a restored snapshot includes are skipped.
   */
  applyConfChange(entry: Entry): ConfState;
  /** Requests a linearizable read. A later `Ready` returns the result with the same `context`. */
  readIndex(context: number): void;
  transferLeadership(to: RaftId): TransferResult;
  /**
   * Clears the leader on a follower or learner, so that it stops ignoring other candidates. Call it when there is
   * outside evidence that the leader is down. It has no effect in other roles, or with `readMode: 'lease'`, where the
   * lease must be honoured.
   */
  forgetLeader(): void;
  /**
   * Reports that the process was paused and time passed without ticks. The lease may have expired, so the leader must
   * acquire it again.
   */
  stalled(): void;
  /** Starts a campaign immediately. The usual rules apply (pre-vote first, voters only). */
  campaign(): void;
  /** Reports that the transport could not deliver to `id`. Replication falls back to probing. */
  reportUnreachable(id: RaftId): void;
  /**
   * Reports the result of sending a snapshot. Call it for every `snapshot` message, or replication to the receiver
   * stays paused.
   */
  reportSnapshot(id: RaftId, ok: boolean): void;
  hasReady(): boolean;
  /** Returns the next batch of work. Throws if `advance()` was not called for the previous batch. */
  ready(): Ready;
  /** Reports that the outstanding `Ready` is durable and has been added to the `LogView`. */
  advance(): void;
  /** Reports that entries up to `index` are in the state machine, and thus in its next snapshot. */
  applied(index: number): void;
  status(): RaftStatus;
}

import { ShoalError } from '../../../shared/errors.ts';
import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import type { LoadedState } from '../core/durable-log.ts';
import { type ConfState, parseRaftId, type RaftId, type RaftOptions } from '../core/types.ts';
import { bootstrapState, forceNewCluster } from './bootstrap.ts';
import type { CompactionPolicy } from './compaction.ts';
import { type Directory, decodeDirectory, encodeDirectory, idOf } from './members.ts';
import type { NodeStorage, NoteReader } from './ports.ts';

/** Selects how the log is initialized. If this member already has a log, that log is used. */
export type NodeStart =
  /** Starts a new cluster. `state` is the initial snapshot of the state machine. */
  | Readonly<{
      kind: 'bootstrap';
      member: RaftMember;
      state: readonly Uint8Array[];
      /** Index of the initial snapshot. Defaults to 1. For a restored cluster, it must exceed the state's index. */
      index?: number;
    }>
  /** Joins a cluster whose leader has added this member. `members` is from the leader's response. */
  | Readonly<{ kind: 'join'; member: RaftMember; members: readonly RaftMember[] }>
  | Readonly<{ kind: 'restart' }>
  /** Continues as the only member after the others are lost. `member` has the current addresses. */
  | Readonly<{ kind: 'force-new'; member: RaftMember }>;

export type NodeTiming = Readonly<{
  tickMs: number;
  electionTicks: number;
  heartbeatTicks: number;
  /**
   * How a leader confirms its leadership before a read. `quorum`, the default, asks a quorum. `lease` relies on a
   * quorum's acknowledgements from less than an election timeout ago. That saves a round trip per read, but assumes
   * that no member's clock runs fast or stops.
   */
  readMode?: RaftOptions['readMode'];
}>;
/**
 * Two heartbeats fit into the minimum election timeout. Heartbeats are infrequent because each wakes a thread on both
 * nodes, which do little else in an idle cluster. Commits, reads and elections do not wait for a heartbeat.
 */
export const DEFAULT_TIMING: NodeTiming = { tickMs: 100, electionTicks: 10, heartbeatTicks: 4 };

export type NodeConfig = Readonly<{
  start: NodeStart;
  clusterId: string;
  timing: NodeTiming;
  compaction: CompactionPolicy;
}>;

const LIMITS = {
  preVote: true,
  checkQuorum: true,
  maxMessageBytes: 512 << 10,
  maxInflightMessages: 256,
  maxInflightBytes: 8 << 20,
  maxUncommittedBytes: 32 << 20,
  maxApplyingBytes: 2 << 20,
  maxPendingReads: 4_096,
} as const satisfies Partial<RaftOptions>;

export function optionsOf({ timing }: NodeConfig, id: RaftId): RaftOptions {
  const { electionTicks, heartbeatTicks, readMode = 'quorum' } = timing;
  return { ...LIMITS, id, electionTicks, heartbeatTicks, readMode };
}

const IDENTITY_NOTE = 'identity';
const DIRECTORY_NOTE = 'directory';
const REMOVED_NOTE = 'removed';
/** Holds a `LostEntries`. Notes cannot be deleted, so an empty one counts as absent. */
const LOST_NOTE = 'lost-entries';

/**
 * The state of a member whose log lacks entries that it has acknowledged. Its vote could elect a leader that lacks them
 * too, so it is `barred` from starting. One of two voters `may-restart`, because the other voter has every committed
 * entry and is part of every majority.
 */
type LostEntries = 'barred' | 'may-restart';

export type Prepared = Readonly<{ id: RaftId; state: LoadedState; directory: Directory }>;

/** Writes the initial state if the member is new, then loads the log from disk. */
export function prepare({ start, clusterId }: NodeConfig, storage: NodeStorage): Prepared {
  let state = storage.load();
  const stored = decodeIdentity(storage.note(IDENTITY_NOTE));
  if (storage.note(REMOVED_NOTE) !== undefined) {
    throw refusal('this manager was removed from the cluster: it must join as a new member');
  }
  if (stored !== undefined && stored.clusterId !== clusterId) {
    throw refusal(
      `the Raft log belongs to cluster ${stored.clusterId}, but this node belongs to cluster ${clusterId}`,
    );
  }
  if (start.kind === 'restart' || start.kind === 'force-new') {
    if (stored === undefined) throw refusal('there is no Raft log to start from: join the cluster');
    const lostEntries = lostEntriesOf(storage);
    if (start.kind === 'restart' && lostEntries === 'barred')
      throw refusal('this manager has lost acknowledged entries: it must join as a new member');
    if (start.kind === 'force-new') {
      if (idOf(start.member) !== stored.id)
        throw refusal(`the Raft log belongs to member ${stored.id}`);
      forceNewCluster(storage, state, start.member);
      state = storage.load();
    }
    if (lostEntries !== undefined) storage.putNote(LOST_NOTE, encodeText(''));
    return { id: stored.id, state, directory: storedDirectory(storage) };
  }
  const id = idOf(start.member);
  if (stored !== undefined && stored.id !== id) {
    throw refusal(`the Raft log belongs to member ${stored.id}, not ${id}`);
  }
  const known = start.kind === 'join' ? [...start.members, start.member] : [start.member];
  const directory = {
    members: [...new Map(known.map((m) => [m.raftId, m])).values()],
    removed: [],
  };
  storage.putNote(DIRECTORY_NOTE, encodeDirectory(directory));
  storage.putNote(IDENTITY_NOTE, encodeText(`${id} ${clusterId}`));
  if (start.kind === 'bootstrap' && state.snapshot === undefined) {
    const { hardState, snapshot } = bootstrapState([id], start.index);
    const body = [encodeDirectory(directory), ...start.state];
    storage.append({ hardState, snapshot: { meta: snapshot, body }, entries: [] });
    state = storage.load();
  }
  return { id, state, directory };
}

function storedDirectory(storage: NodeStorage): Directory {
  const note = storage.note(DIRECTORY_NOTE);
  return note === undefined ? { members: [], removed: [] } : decodeDirectory(note);
}

function decodeIdentity(
  note: Uint8Array | undefined,
): { id: RaftId; clusterId: string } | undefined {
  if (note === undefined) return undefined;
  const text = new TextDecoder().decode(note);
  const at = text.indexOf(' ');
  return { id: parseRaftId(text.slice(0, at)), clusterId: text.slice(at + 1) };
}

function encodeText(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

function refusal(why: string): ShoalError {
  return new ShoalError('failed-precondition', why);
}

/** Marks the member as removed, so that this log can never be started again. */
export function recordRemoval(storage: NodeStorage, why: string): void {
  storage.putNote(REMOVED_NOTE, encodeText(why));
}

/** Marks the log as lacking acknowledged entries, so that the next start joins as a new member. */
export function recordLostEntries(storage: NodeStorage, { voters }: ConfState): void {
  const state: LostEntries = voters.length === 2 ? 'may-restart' : 'barred';
  storage.putNote(LOST_NOTE, encodeText(state));
}

function lostEntriesOf(storage: NoteReader): LostEntries | undefined {
  const text = new TextDecoder().decode(storage.note(LOST_NOTE));
  if (text === '') return undefined;
  return text === 'may-restart' ? text : 'barred';
}

export type LogOwner = Readonly<{
  raftId: RaftId;
  clusterId: string;
  removed: boolean;
  lostEntries?: LostEntries;
}>;

/** Returns the identity of the log's member, or undefined if the log was never initialized. */
export function ownerOf(storage: NoteReader): LogOwner | undefined {
  const stored = decodeIdentity(storage.note(IDENTITY_NOTE));
  if (stored === undefined) return undefined;
  const removed = storage.note(REMOVED_NOTE) !== undefined;
  const lostEntries = lostEntriesOf(storage);
  return {
    raftId: stored.id,
    clusterId: stored.clusterId,
    removed,
    ...(lostEntries && { lostEntries }),
  };
}

import {
  type ErrorCode,
  isShoalError,
  messageOf,
  NotLeaderError,
  ShoalError,
} from '../../../shared/errors.ts';
import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import type { RaftId, Role } from '../core/types.ts';
import type { CompactionPolicy } from './compaction.ts';

/**
 * Messages between the state machine's thread (the client) and the Raft thread (the node). Each side posts one batch
 * per turn of its event loop, and batches arrive in order. Values are plain data so that they can be cloned, and byte
 * arrays have their own buffers so that they can be transferred.
 */
export type ToNode =
  /** Proposals with consecutive ids from `firstId`. Their payloads are concatenated in `bytes`. */
  | Readonly<{ kind: 'propose'; firstId: number; lengths: readonly number[]; bytes: Uint8Array }>
  | Readonly<{ kind: 'read'; context: number }>
  | Readonly<{ kind: 'applied'; index: number }>
  /** Reports progress while a snapshot is being restored. */
  | Readonly<{ kind: 'restored-part' }>
  | Readonly<{ kind: 'add-member'; id: number; member: RaftMember }>
  | Readonly<{ kind: 'remove-member'; id: number; raftId: string }>
  | Readonly<{ kind: 'transfer'; id: number; to: string | undefined }>
  /** Starts the reply to `take-snapshot` with the state as of `index`. Chunks and `snapshot-end` follow. */
  | Readonly<{ kind: 'snapshot-begin'; index: number }>
  | Readonly<{ kind: 'snapshot-chunk'; chunk: Uint8Array }>
  | Readonly<{ kind: 'snapshot-end'; ok: boolean }>
  | Readonly<{ kind: 'compaction'; policy: CompactionPolicy }>
  /** Sets the log's key encryption key. Undefined selects a key stored next to the log. */
  | Readonly<{ kind: 'set-kek'; kek: Uint8Array | undefined }>
  | Readonly<{ kind: 'refuse-unversioned'; refusals: Readonly<Record<string, string>> }>
  | Readonly<{ kind: 'close' }>;

export type PlainError = Readonly<{
  /** `not-leader` is converted to a NotLeaderError, with `leader` as the leader's node id. */
  code: ErrorCode | 'not-leader';
  message: string;
  leader: string | undefined;
}>;

export function toPlain(error: unknown): PlainError {
  return {
    code: isShoalError(error) ? error.code : 'internal',
    message: messageOf(error),
    leader: undefined,
  };
}

export function fromPlain({ code, message, leader }: PlainError): ShoalError {
  return code === 'not-leader' ? new NotLeaderError(leader) : new ShoalError(code, message);
}

export type FromNode =
  | Readonly<{ kind: 'started'; raftId: string }>
  /** Replaces the state machine's state with these chunks, superseding all earlier entries. */
  | Readonly<{ kind: 'restore'; index: number; chunks: readonly Uint8Array[] }>
  /** Committed entries starting at index `first`. An entry of length 0 has nothing to apply. */
  | Readonly<{
      kind: 'entries';
      first: number;
      lengths: readonly number[];
      bytes: Uint8Array;
      /** This node's proposals among the entries, as flattened (id, index) pairs. */
      done: readonly number[];
    }>
  /** The requests with ids `firstId` to `firstId + count - 1` have failed. */
  | Readonly<{ kind: 'failed'; firstId: number; count: number; error: PlainError }>
  /** A membership change or leadership transfer has completed. */
  | Readonly<{ kind: 'done'; id: number }>
  | Readonly<{ kind: 'read-ready'; context: number; index: number }>
  | Readonly<{ kind: 'read-dropped'; context: number }>
  | Readonly<{ kind: 'status'; status: NodeStatus }>
  | Readonly<{ kind: 'take-snapshot' }>
  | Readonly<{ kind: 'closed' }>
  /** The node has failed and the process must exit. */
  | Readonly<{ kind: 'fatal'; error: PlainError }>;

type NodeMember = Readonly<{
  member: RaftMember;
  learner: boolean;
  active: boolean;
  matchIndex: number;
}>;

export type NodeStatus = Readonly<{
  raftId: RaftId;
  role: Role;
  term: number;
  leader: RaftId | undefined;
  /** On the leader, the first index of its term. The client reports leadership once that index is applied. */
  leaderFromIndex: number | undefined;
  commitIndex: number;
  /** Time since the last contact with the leader. It is 0 on the leader and undefined if there is no leader. */
  leaderSilentMs: number | undefined;
  members: readonly NodeMember[];
  removed: boolean;
  /** Set while the disk is full. The member does not take part in Raft and has no leader. */
  withoutRoom?: true;
}>;

/** The sending side of the channel between client and node. Messages are received through a callback. */
export interface Link<Out> {
  post(batch: readonly Out[]): void;
}

/** Concatenates the parts into a new buffer. */
export function pack(parts: readonly Uint8Array[]): { lengths: number[]; bytes: Uint8Array } {
  const lengths = parts.map((part) => part.length);
  const bytes = new Uint8Array(lengths.reduce((sum, length) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return { lengths, bytes };
}

export function unpack(lengths: readonly number[], bytes: Uint8Array): Uint8Array[] {
  let at = 0;
  return lengths.map((length) => {
    at += length;
    return bytes.subarray(at - length, at);
  });
}

/**
 * Minimum size of a buffer that is transferred between threads instead of copied. A transfer has a fixed overhead of
 * about 6 µs, which is the time that it takes to copy 16 KiB. Smaller buffers are cheaper to copy.
 */
const MIN_TRANSFER_BYTES = 16 << 10;

/** Returns the buffers in a batch of messages that should be transferred to the other thread instead of copied. */
export function buffersOf(batch: readonly (ToNode | FromNode)[]): ArrayBuffer[] {
  const buffers: ArrayBuffer[] = [];
  const add = (bytes: Uint8Array) => {
    const { buffer } = bytes;
    if (buffer instanceof ArrayBuffer && buffer.byteLength >= MIN_TRANSFER_BYTES)
      buffers.push(buffer);
  };
  for (const message of batch) {
    if (message.kind === 'propose' || message.kind === 'entries') add(message.bytes);
    else if (message.kind === 'snapshot-chunk') add(message.chunk);
    else if (message.kind === 'restore') message.chunks.forEach(add);
  }
  return buffers;
}

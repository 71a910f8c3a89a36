import { ShoalError } from '../../../shared/errors.ts';
import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import type { DurableLog, SnapshotBody } from '../core/durable-log.ts';
import type { Message, RaftId, SnapshotMeta, SnapshotRequest } from '../core/types.ts';

/** Thrown by `append` before anything is written, so the same batch can be retried later. */
export class DiskFullError extends ShoalError {
  constructor(path: string, options?: ErrorOptions) {
    super('resource-exhausted', `no space left on the disk of ${path}`, options);
  }
}

/** A snapshot that is being written. It is not visible under its final name until it is committed. */
export interface SnapshotSink {
  /** Writes a chunk. Throws on a disk error (DiskFullError if the disk is full), after which you must call `abort`. */
  write(chunk: Uint8Array): void;
  /** Resolves once the snapshot is durable. It does not block this thread. */
  commit(): Promise<void>;
  /** Deletes the partial snapshot. Does nothing after a commit. */
  abort(): void;
}

export interface NoteReader {
  note(key: string): Uint8Array | undefined;
}

/** Extends the durable log with streamed snapshots and small key-value records (notes). */
export interface NodeStorage extends DurableLog, NoteReader {
  beginSnapshot(meta: SnapshotMeta): SnapshotSink;
  /** Makes a committed snapshot of this node's own state the one to restore at startup. */
  adoptSnapshot(meta: SnapshotMeta): void;
  /** Returns a snapshot's chunks as they were written, or undefined if it has been deleted. */
  openSnapshot(name: Pick<SnapshotMeta, 'index' | 'term'>): SnapshotBody | undefined;
  /** Stores a note durably. */
  putNote(key: string, value: Uint8Array): void;
  /** Does deferred work on each tick. Returns the result of a `setKek` that had to wait for disk space. */
  idle(): boolean;
  /**
   * Sets the key encryption key. Undefined selects a key stored next to the log. Returns true if the existing data was
   * readable without a key, in which case the caller must replace all of it with a snapshot. The previous key keeps
   * working until the same `kek` is set again.
   */
  setKek(kek: Uint8Array | undefined): boolean;
  /** True if the disk is too full to store entries, or soon will be. */
  readonly full: boolean;
}

/** Connections to the other members. Messages can be lost, but those that arrive are complete and in order. */
export interface PeerTransport {
  start(self: RaftId, events: TransportEvents): void;
  /** Queues a message without blocking. A message that cannot be sent is dropped and reported through `unreachable`. */
  send(message: Message): void;
  /** Streams a snapshot independently of other messages. `snapshotSent` reports the result. */
  sendSnapshot(message: SnapshotRequest, body: SnapshotBody): void;
  /** Sends the messages queued since the last flush. */
  flush(): void;
  /** Sets the peers to connect to, which may include this node. Other connections are closed after a short delay. */
  setPeers(peers: ReadonlyMap<RaftId, RaftMember>): void;
  /** Notifies a member of its removal, if it is reachable. */
  notifyRemoved(id: RaftId): void;
  /** Sets the messages, by node id, with which peers are refused unless their hello names their version of Shoal. */
  refuseUnversioned(refusals: Readonly<Record<string, string>>): void;
  close(): Promise<void>;
}

/**
 * The time since the last contact with the leader. The node and client share this value in memory, because messages
 * would wake the client's thread several times per second.
 */
export interface Pulse {
  /** Called by the node with the time since it last heard from the leader. */
  heard(silentMs: number): void;
  /** Returns the time since the last contact, or Infinity if there has been none. */
  silentMs(): number;
}

export interface TransportEvents {
  message(message: Message): void;
  unreachable(id: RaftId): void;
  /** Called when a connection to the member has been established. */
  reachable(id: RaftId): void;
  snapshotSent(to: RaftId, ok: boolean): void;
  /**
   * Returns the sink that writes an incoming snapshot to disk. The transport delivers the snapshot message after
   * committing the sink.
   */
  receiveSnapshot(message: SnapshotRequest): SnapshotSink;
  /** Called when another member reports that this one has been removed. */
  removed(): void;
  wasRemoved(id: RaftId): boolean;
}

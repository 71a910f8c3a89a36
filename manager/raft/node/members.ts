import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import { changesOf, EMPTY_CONF, isMember, members } from '../core/conf-change.ts';
import { decodeConfChange } from '../core/conf-codec.ts';
import { type ConfState, type Entry, parseRaftId, type RaftId } from '../core/types.ts';
import { Reader, Writer } from '../core/wire.ts';

const FORMAT = 1;
/** Number of most recently removed ids to keep, so that a member that was offline can be notified of its removal. */
const MAX_REMOVED = 256;

/**
 * The Raft members with their addresses, and the removed ids. Every snapshot stores this list before the state
 * machine's chunks.
 */
export type Directory = Readonly<{
  members: readonly RaftMember[];
  removed: readonly RaftId[];
}>;

/**
 * Tracks member addresses, which the Raft core ignores. They are replicated in the context of membership changes and in
 * snapshots. Every version since the last snapshot is kept, because a snapshot needs the members as of the state
 * machine's index, which lags behind.
 */
export class MemberRegistry {
  #members = new Map<RaftId, RaftMember>();
  #removed: RaftId[] = [];
  /** Versions, oldest first. The first is from the last snapshot or restart. */
  #history: { index: number; confState: ConfState; directory: Directory }[] = [];

  /** Resets the members from a snapshot, or from the member list that was stored at startup (`index` 0). */
  reset(index: number, confState: ConfState, directory: Directory): void {
    this.#members = new Map(directory.members.map((member) => [idOf(member), member]));
    this.#removed = [...directory.removed];
    this.#history = [{ index, confState, directory: this.directory() }];
  }

  /**
   * Records an applied membership change that resulted in `confState`, and returns the removed members. Voters removed
   * through a joint configuration are returned when it ends.
   */
  apply(entry: Entry, confState: ConfState): readonly RaftId[] {
    const gone: RaftId[] = [];
    for (const { kind, id, context } of changesOf(decodeConfChange(entry.data))) {
      if (kind === 'remove') {
        if (!isMember(confState, id)) gone.push(id);
        continue;
      }
      const member = isMember(confState, id) ? decodeMember(context) : undefined;
      if (member !== undefined) this.#members.set(id, member);
    }
    const before = this.confState;
    for (const id of before.votersOutgoing) if (!isMember(confState, id)) gone.push(id);
    for (const id of gone) {
      this.#members.delete(id);
      if (!this.#removed.includes(id)) this.#removed = [...this.#removed, id].slice(-MAX_REMOVED);
    }
    this.#history.push({ index: entry.index, confState, directory: this.directory() });
    return gone;
  }

  /** Returns the configuration and addresses as of `index`, and discards older versions. */
  asOf(index: number): Readonly<{ confState: ConfState; directory: Directory }> {
    let at = 0;
    while ((this.#history[at + 1]?.index ?? Number.POSITIVE_INFINITY) <= index) at++;
    this.#history.splice(0, at);
    const first = this.#history[0];
    return {
      confState: first?.confState ?? EMPTY_CONF,
      directory: first?.directory ?? this.directory(),
    };
  }

  /** The latest applied configuration. */
  get confState(): ConfState {
    return this.#history.at(-1)?.confState ?? EMPTY_CONF;
  }

  get(id: RaftId): RaftMember | undefined {
    return this.#members.get(id);
  }

  wasRemoved(id: RaftId): boolean {
    return this.#removed.includes(id);
  }

  directory(): Directory {
    return { members: [...this.#members.values()], removed: this.#removed };
  }

  /** Returns the members of a configuration. A member without a known address has empty fields. */
  of(confState: ConfState): RaftMember[] {
    return members(confState).map((id) => this.#members.get(id) ?? unknownMember(id));
  }
}

/**
 * Returns the peers to connect to, which are the members and any nodes that unapplied entries will add. Extra peers are
 * harmless, because only the configuration determines whose votes count.
 */
export function reachable(
  registry: MemberRegistry,
  tail: Iterable<Entry>,
): Map<RaftId, RaftMember> {
  const all = new Map(registry.directory().members.map((member) => [idOf(member), member]));
  for (const entry of tail) {
    if (entry.type !== 'conf-change') continue;
    for (const { kind, id, context } of changesOf(decodeConfChange(entry.data))) {
      const member = kind === 'remove' ? undefined : decodeMember(context);
      if (member !== undefined) all.set(id, member);
    }
  }
  return all;
}

export function idOf(member: RaftMember): RaftId {
  return parseRaftId(member.raftId);
}

function unknownMember(id: RaftId): RaftMember {
  return { raftId: id, nodeId: '', address: '', raftAddress: '' };
}

// ---- Binary encoding of members and member lists ----

/** Encodes a member. This avoids protobuf because the generated code would load all of gRPC into the worker. */
export function encodeMember(member: RaftMember): Uint8Array {
  const writer = new Writer();
  writer.byte(FORMAT);
  writeMember(writer, member);
  return writer.finish();
}

/** Decodes a member, or returns undefined if the context is empty. */
export function decodeMember(bytes: Uint8Array): RaftMember | undefined {
  if (bytes.length === 0) return undefined;
  const reader = new Reader(bytes);
  reader.byte();
  const member = readMember(reader);
  reader.end();
  return member;
}

export function encodeDirectory(directory: Directory): Uint8Array {
  const writer = new Writer();
  writer.byte(FORMAT);
  writer.varint(directory.members.length);
  for (const member of directory.members) writeMember(writer, member);
  writer.varint(directory.removed.length);
  for (const id of directory.removed) writer.ascii(id);
  return writer.finish();
}

export function decodeDirectory(bytes: Uint8Array): Directory {
  const reader = new Reader(bytes);
  reader.byte();
  const list = Array.from({ length: reader.count(4) }, () => readMember(reader));
  const removed = Array.from({ length: reader.count(1) }, () => parseRaftId(reader.ascii()));
  reader.end();
  return { members: list, removed };
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

function writeMember(writer: Writer, member: RaftMember): void {
  for (const text of [member.raftId, member.nodeId, member.address, member.raftAddress]) {
    writer.blob(encoder.encode(text));
  }
}

function readMember(reader: Reader): RaftMember {
  const text = () => decoder.decode(reader.blob());
  return { raftId: text(), nodeId: text(), address: text(), raftAddress: text() };
}

import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import { isMember } from '../core/conf-change.ts';
import type { RaftCore } from '../core/core.ts';
import type { MemoryLog } from '../core/memory-log.ts';
import type { Entry, Message, RaftId } from '../core/types.ts';
import { neededFrom } from './compaction.ts';
import { idOf, type MemberRegistry, reachable } from './members.ts';
import type { PeerTransport } from './ports.ts';

export type PeersPorts = Readonly<{
  id: RaftId;
  raft: RaftCore;
  view: MemoryLog;
  registry: MemberRegistry;
  transport: PeerTransport;
  /** The members that the leader listed when this node joined. */
  joinedWith: readonly RaftMember[];
  /** A member is active if it has replied within this many ticks, and keeps up with the log. */
  activeTicks: number;
}>;

const REPLIES: readonly Message['type'][] = [
  'append-reply',
  'heartbeat-reply',
  'vote-reply',
  'pre-vote-reply',
];
/** A member that answers heartbeats, but has acknowledged no missing entry in this many samples, is not active. */
const MAX_STALLS = 10;

/** Maintains the set of peers to connect to and tracks which of them are active. */
export class NodePeers {
  readonly #ports: PeersPorts;
  readonly #lastContactTick = new Map<RaftId, number>();
  /** For each member, its position at the last sample, and for how many samples it has acknowledged nothing new. */
  #positions = new Map<RaftId, Readonly<{ match: number; stalls: number }>>();
  #ticks = 0;

  constructor(ports: PeersPorts) {
    this.#ports = ports;
  }

  tick(): void {
    this.#ticks++;
    if (this.#ticks % this.#ports.activeTicks !== 0) return;
    const { progress, commit } = this.#ports.raft.status();
    this.#positions = new Map(
      progress.map(({ id, match, state }) => {
        const before = this.#positions.get(id);
        const isStalled = match < commit && match === before?.match && state !== 'snapshot';
        return [id, { match, stalls: isStalled ? before.stalls + 1 : 0 }];
      }),
    );
  }

  /** Only a reply shows that the member also receives this node's messages. */
  heard({ from, type }: Message): void {
    if (REPLIES.includes(type)) this.#lastContactTick.set(from, this.#ticks);
  }

  isActive(id: RaftId): boolean {
    const contactTick = this.#lastContactTick.get(id);
    if ((this.#positions.get(id)?.stalls ?? 0) >= MAX_STALLS) return false;
    return contactTick !== undefined && this.#ticks - contactTick <= this.#ports.activeTicks;
  }

  /** Returns the lowest log index that an active member needs next. Only the leader has this information. */
  neededFrom(): number | undefined {
    const { id: self, raft, view } = this.#ports;
    const others = raft.status().progress.filter(({ id }) => id !== self);
    return neededFrom(others, (id) => this.isActive(id), view.firstIndex());
  }

  /** Updates the peer connections. They follow a membership change as soon as it is appended, before it is applied. */
  update(): void {
    const { raft, view } = this.#ports;
    const { commit, lastIndex } = raft.status();
    const from = Math.max(commit + 1, view.firstIndex());
    const last = Math.min(lastIndex, view.lastIndex());
    this.link(from > last ? [] : view.entries(from, last + 1, Number.POSITIVE_INFINITY));
  }

  /** Like `update`, but takes the uncommitted entries as `tail`. Used at startup. */
  link(tail: Iterable<Entry>): void {
    this.#ports.transport.setPeers(this.#reachable(tail));
  }

  /**
   * Returns the peers to connect to. A joining node also includes `joinedWith`, because its first snapshot may predate
   * those members and it could not reply to them otherwise.
   */
  #reachable(tail: Iterable<Entry>): Map<RaftId, RaftMember> {
    const { id: self, raft, registry, joinedWith } = this.#ports;
    const known = reachable(registry, tail);
    if (isMember(raft.status().confState, self)) return known;
    for (const member of joinedWith) {
      const id = idOf(member);
      if (!known.has(id) && !registry.wasRemoved(id)) known.set(id, member);
    }
    return known;
  }
}

import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import { isMember } from '../core/conf-change.ts';
import type { RaftCore } from '../core/core.ts';
import type { MemoryLog } from '../core/memory-log.ts';
import type { Entry, RaftId } from '../core/types.ts';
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
  /** A member is active if it sent a message within this many ticks. */
  activeTicks: number;
}>;

/** Maintains the set of peers to connect to and tracks which of them are active. */
export class NodePeers {
  readonly #ports: PeersPorts;
  readonly #lastContactTick = new Map<RaftId, number>();
  #ticks = 0;

  constructor(ports: PeersPorts) {
    this.#ports = ports;
  }

  tick(): void {
    this.#ticks++;
  }

  heard(from: RaftId): void {
    this.#lastContactTick.set(from, this.#ticks);
  }

  isActive(id: RaftId): boolean {
    const contactTick = this.#lastContactTick.get(id);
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

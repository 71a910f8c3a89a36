// A model of Raft with one log. Writes are in flight concurrently, and those of a deposed leader have unknown outcomes.
import type { Consensus, ConsensusStatus } from '../../../../manager/raft/client/consensus.ts';
import type { Writer } from '../../../../manager/store/types.ts';
import { StoreWriter } from '../../../../manager/store/writer.ts';
import type { Timer } from '../../../../shared/clock.ts';
import { NotLeaderError, ShoalError } from '../../../../shared/errors.ts';
import { RaftMember } from '../../../../shared/gen/shoal/v1/peer.ts';
import type { Environment, Machine, Write } from './environment.ts';

/** Time for a restarted manager, and for a copy of a replicated volume, to catch up. */
export const CATCH_UP_MS = 6_000;

type Entry = Readonly<{
  data: Uint8Array;
  write: Write;
  timer: Timer;
  resolve(index: number): void;
  reject(error: Error): void;
}>;

/** The consensus of one term, as its leader sees it. */
export class Term implements Consensus {
  readonly leader: Machine;
  readonly #world: Environment;
  readonly #number: number;
  readonly #ended = new AbortController();
  readonly #listeners = new Set<(status: ConsensusStatus) => void>();
  readonly #writer: StoreWriter;
  #inFlight: Entry[] = [];
  #lastCommitAtMs = 0;
  #proposing: Write | undefined;

  constructor(world: Environment, leader: Machine, number: number) {
    this.#world = world;
    this.leader = leader;
    this.#number = number;
    const { store, clock, random } = world;
    this.#writer = new StoreWriter({ consensus: this, store, clock, random });
  }

  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  writerOf(author: string): Writer {
    const world = this.#world;
    return {
      write: async (actions) => {
        if (actions.length === 0) return world.store.index;
        if (this.signal.aborted) throw new NotLeaderError(undefined);
        const write = { author, actions };
        const fault = world.faultOf(write);
        for (const observer of world.observers) observer.proposed?.(write);
        this.#proposing = write;
        const index =
          fault === 'crash' || fault === 'reject' ? 0 : await this.#writer.write(actions);
        if (fault === undefined) return index;
        world.journal.note('fault', `${fault} at a write of ${author}`);
        if (fault.endsWith('crash') && world.term === this) world.changeLeader();
        throw new ShoalError(fault === 'reject' ? 'unavailable' : 'unknown-outcome', fault);
      },
    };
  }

  propose(data: Uint8Array): Promise<number> {
    const world = this.#world;
    const write = this.#proposing as Write;
    const latencyMs =
      world.latencyOf(write) ??
      (world.fault(0.05) ? world.random.between(50, 600) : world.delayMs());
    this.#lastCommitAtMs = Math.max(this.#lastCommitAtMs, world.nowMs + latencyMs);
    return new Promise((resolve, reject) => {
      const timer = world.clock.after(this.#lastCommitAtMs - world.nowMs, () => {
        const entry = this.#inFlight.shift();
        entry?.resolve(world.apply(entry.data, entry.write));
      });
      this.#inFlight.push({ data, write, timer, resolve, reject });
    });
  }

  async readBarrier(): Promise<number> {
    if (this.signal.aborted) throw new ShoalError('unavailable', 'the cluster has no leader');
    return this.#world.store.index;
  }

  status(): ConsensusStatus {
    const { store, managers, nowMs } = this.#world;
    const { raftId } = this.leader;
    const members = managers.map((host) => ({
      member: RaftMember.fromPartial({
        raftId: host.raftId,
        nodeId: host.id,
        address: host.address,
      }),
      learner: false,
      active: host.isVoting,
      matchIndex: nowMs - host.changedAtMs >= CATCH_UP_MS ? store.index : 0,
    }));
    return {
      raftId,
      leaderRaftId: raftId,
      isLeader: !this.signal.aborted,
      term: this.#number,
      members,
      appliedIndex: store.index,
      commitIndex: store.index,
      leaderHeardAtMs: nowMs,
    };
  }

  onStatus(listener: (status: ConsensusStatus) => void): () => void {
    listener(this.status());
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  membersChanged(): void {
    for (const listener of this.#listeners) listener(this.status());
  }

  /** Ends the term. The next leader has some of the entries that were in flight. */
  async close(): Promise<void> {
    const world = this.#world;
    const entries = this.#inFlight;
    this.#inFlight = [];
    this.#ended.abort(new Error('leadership ended'));
    const kept = world.random.between(0, entries.length);
    for (const [position, { data, write, timer, reject }] of entries.entries()) {
      timer.cancel();
      if (position < kept) world.clock.after(0, () => world.apply(data, write));
      reject(new ShoalError('unknown-outcome', 'leadership was lost'));
    }
  }

  addMember = unmodelled;
  removeMember = unmodelled;
  transferLeadership = unmodelled;
}

function unmodelled(): Promise<never> {
  return Promise.reject(new Error('the simulation does not change the Raft membership'));
}

import { Control } from '../../../manager/api/control/control.ts';
import { localRoots } from '../../../manager/nodes/ca/io/roots.ts';
import type { Dispatcher } from '../../../manager/nodes/dispatcher/dispatcher.ts';
import { LeaderLiveness } from '../../../manager/nodes/dispatcher/leader-liveness.ts';
import type { StateMachine } from '../../../manager/raft/client/consensus.ts';
import type { ConsensusClient } from '../../../manager/raft/client/consensus-client.ts';
import type { NodeStart } from '../../../manager/raft/node/node-start.ts';
import { runAllocator } from '../../../manager/scheduling/allocator/runner.ts';
import { runCron } from '../../../manager/scheduling/orchestrator/cron-runner.ts';
import { runOrchestrator } from '../../../manager/scheduling/orchestrator/runner.ts';
import { runRebalancer } from '../../../manager/scheduling/rebalancer/runner.ts';
import { Account } from '../../../manager/scheduling/scheduler/account.ts';
import { runScheduler } from '../../../manager/scheduling/scheduler/runner.ts';
import { superviseLeadership } from '../../../manager/server/leader/leadership.ts';
import {
  type LeaderHandlers,
  leaderHandlers,
  leaderLink,
  type ReportCalls,
} from '../../../manager/server/rpc/leader-link.ts';
import { Store } from '../../../manager/store/store.ts';
import { StoreWriter } from '../../../manager/store/writer.ts';
import { within } from '../../../shared/async/within.ts';
import { ShoalError } from '../../../shared/errors.ts';
import type { JoinRaftRequest, RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import { NodeDisk } from '../node-disk.ts';
import { startRaft } from './raft.ts';
import { call } from './wire.ts';
import { Process, type World } from './world.ts';

export const LOOPS = { runAllocator, runOrchestrator, runCron, runScheduler, runRebalancer };
export type Loops = typeof LOOPS;

const MOST_SKEW_MS = 400;
const READY_WITHIN_MS = 10_000;

export type ManagerDeps = Readonly<{
  world: World;
  loops: Loops;
  /** All managers, including this one. */
  managers: readonly Manager[];
  /** Called for each entry that this manager applies. */
  applied: (index: number, data: Uint8Array) => void;
}>;

type Replica = Readonly<{ process: Process; store: Store; consensus: ConsensusClient }>;
export type Serving = Replica &
  Readonly<{ control: Control; dispatcher: Dispatcher; side: LeaderHandlers; writer: StoreWriter }>;

/** The production components of a manager, assembled as in its `open.ts` files, with a simulated disk and network. */
export class Manager {
  /** Has the addresses at which the manager can be reached. */
  member: RaftMember;
  /** Undefined while the manager is down or starting. */
  serving: Serving | undefined;
  readonly #deps: ManagerDeps;
  readonly #disk = new NodeDisk();
  #process: Process | undefined;

  constructor(member: RaftMember, deps: ManagerDeps) {
    this.member = member;
    this.#deps = deps;
  }

  get host(): string {
    return this.member.nodeId;
  }

  start(start: NodeStart = { kind: 'restart' }): void {
    const { world } = this.#deps;
    const skewMs = world.random.between(-MOST_SKEW_MS, MOST_SKEW_MS);
    const process = new Process(world, this.host, skewMs);
    this.#process = process;
    const store = new Store();
    const consensus = this.#startConsensus(process, store, start);
    world.watch(this.host, this.#serve({ process, store, consensus }));
  }

  crash(): void {
    this.#process?.kill();
    this.serving = undefined;
    this.#disk.crash(this.#deps.world.random);
  }

  #startConsensus(process: Process, store: Store, start: NodeStart): ConsensusClient {
    const { world, managers, applied } = this.#deps;
    const stateMachine: StateMachine = {
      apply: (index, data) => {
        applied(index, data);
        store.apply(index, data);
      },
      snapshot: () => store.snapshot(),
      restore: (index, chunks) => store.restore(index, chunks),
      restoreInSteps: (index, chunks) => store.restoreInSteps(index, chunks),
    };
    const compaction = { snapshotEveryEntries: 300, trailingEntries: 20 };
    return startRaft({
      world,
      managers,
      process,
      disk: this.#disk,
      stateMachine,
      start,
      compaction,
    });
  }

  async #serve(replica: Replica): Promise<void> {
    const { world, loops } = this.#deps;
    const { process: clock, store, consensus } = replica;
    await consensus.started;
    await within(clock, READY_WITHIN_MS, consensus.readBarrier());
    const [random, log] = [world.random.fork(), world.logOf(this.host)];
    const writer = new StoreWriter({ consensus, store, clock, random });
    const deps = { store, writer, consensus, clock, random, log };
    const liveness = new LeaderLiveness(deps);
    const side: LeaderHandlers = leaderHandlers(
      deps,
      liveness,
      { report: () => undefined },
      (ids) => dispatcher.followers(ids),
    );
    const leader = leaderLink(consensus, side, this.#calls(clock));
    const dispatcher = new world.code.Dispatcher({ ...deps, nodeId: this.host, leader });
    const control = new Control({ ...deps, rootDigest: (pem) => pem, roots: localRoots });
    this.serving = { ...replica, control, dispatcher, side, writer };
    const reign = (signal: AbortSignal) => {
      world.note(`! ${this.host} leads`);
      world.count('leaders');
      return liveness.run(signal);
    };
    // The hosts have no server for inspections, so no task moves by default.
    const loopDeps = { ...deps, account: new Account(), inspect: async () => 'cannot be checked' };
    const all = Object.entries(loops).map(([name, run]) => ({
      name,
      run: (signal: AbortSignal) => run(loopDeps, signal),
    }));
    const { signal: never } = new AbortController();
    await Promise.all([
      dispatcher.run(never),
      this.#announce(replica, never),
      superviseLeadership(consensus, [{ name: 'liveness', run: reign }, ...all], clock, log, never),
    ]);
  }

  #announce({ process: clock, consensus }: Replica, signal: AbortSignal): Promise<void> {
    const { world, managers } = this.#deps;
    const log = world.logOf(this.host);
    const join = async (request: JoinRaftRequest) => {
      const leader = leaderOf(managers)?.serving;
      if (leader === undefined) throw new ShoalError('unavailable', 'there is no leader');
      const deps = { ...leader, clock: leader.process, random: world.random, log };
      return call(world, [clock, leader.process], 5_000, () =>
        new world.code.Members(deps).join(request),
      );
    };
    const joins = {
      joinHere: join,
      joinAt: (_: string, request: JoinRaftRequest) => join(request),
    };
    const deps = { ...this.member, ...joins, consensus, remotes: [], clock, log };
    return world.code.announceAddresses(deps, signal);
  }

  /** Returns the calls to the leader, with the same deadlines as in `manager-channels.ts`. */
  #calls(process: Process): ReportCalls {
    const { world, managers } = this.#deps;
    const at = async <T>(
      address: string,
      withinMs: number,
      ask: (side: LeaderHandlers) => T | Promise<T>,
    ) => {
      const other = managers.find(({ member }) => member.address === address)?.serving;
      if (other === undefined) throw new ShoalError('unavailable', `${address} is down`);
      return call(world, [process, other.process], withinMs, async () => await ask(other.side));
    };
    return {
      reportTaskStatuses: (to, batch, signal) =>
        at(to, 5_000, (side) => side.takeStatuses(batch, signal)),
      reportLiveness: (to, digest) => at(to, 1_000, (side) => side.takeDigest(digest)),
      reportSamples: (to, batch) => at(to, 1_000, (side) => side.takeSamples(batch)),
      awaitApplied: (to, request, signal) =>
        at(to, request.withinMs + 500, (side) => side.awaitApplied(request, signal)),
    };
  }
}

/** Returns a manager that considers itself the leader. */
export function leaderOf(managers: readonly Manager[]): Manager | undefined {
  return managers.find(({ serving }) => serving?.consensus.status().isLeader);
}

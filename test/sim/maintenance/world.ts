import { MaintenanceFollower } from '../../../agent/cluster/maintenance/follower.ts';
import { changeMaintenance } from '../../../manager/api/control/cluster/maintenance.ts';
import { agentClusterInfo, updateFor } from '../../../manager/model/agent-cluster-info.ts';
import { runMaintenance } from '../../../manager/operations/maintenance/runner.ts';
import type { ConsensusStatus } from '../../../manager/raft/client/consensus.ts';
import { createAction, taskStatusAction, updateAction } from '../../../manager/store/tables.ts';
import { isShoalError } from '../../../shared/errors.ts';
import {
  ChangeMaintenanceRequest,
  type MaintenancePlan,
} from '../../../shared/gen/shoal/v1/maintenance.ts';
import {
  ManagerStatus,
  type Node,
  NodeState,
  type ServiceSpec,
  TaskState,
  TaskStatus,
  Volume,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { allowedSilenceMs, type PlanKind } from '../../../shared/maintenance/plan.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { SimulatedCluster } from '../../support/leader.ts';
import { serviceFixture, taskSpecFixture } from '../../support/objects.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { OLD_VERSION, SimulatedHost } from './host.ts';

/** The production code under test, which a mutant replaces. */
export type Production = Readonly<{
  runMaintenance: typeof runMaintenance;
  Follower: typeof MaintenanceFollower;
}>;
export const PRODUCTION: Production = { runMaintenance, Follower: MaintenanceFollower };

export type WorldOptions = Readonly<{
  seed: number;
  managers: number;
  workers: number;
  /** Whether some of the leader's writes fail. */
  hasWriteFaults?: boolean;
  production?: Production;
}>;

export const NEW_VERSION = '0.4.0';
export const BATCH_SIZE = 2;
export const TIMEOUT_MS = 20_000;
const TICK_MS = 200;
const HEARTBEAT_TIMEOUT_MS = 3_000;
const ELECTION_MS = 800;
/** Time for a restarted manager, and for a copy of the replicated volume, to catch up. */
export const CATCH_UP_MS = 6_000;

/** A cluster with the real orchestrator, scheduler and maintenance loop. Raft, heartbeats and DRBD are modelled. */
export class World {
  readonly cluster: SimulatedCluster;
  readonly hosts: readonly SimulatedHost[];
  readonly random: SeededRandom;
  leader: SimulatedHost | undefined;
  /** Called before a host loses its power, and when a node is marked as down. */
  onPowerOff: (host: SimulatedHost) => void = () => undefined;
  onDown: (host: SimulatedHost) => void = () => undefined;
  #leaderChangedAtMs = 0;
  /** Followers are up to one tick behind the leader. */
  #replicatedIndex = 0;
  readonly #lostTasks: StoreAction[] = [];

  private constructor(
    cluster: SimulatedCluster,
    { seed, managers, production = PRODUCTION }: WorldOptions,
  ) {
    this.cluster = cluster;
    this.random = new SeededRandom(seed);
    const deps = {
      clock: cluster.fixture.clock,
      random: this.random,
      Follower: production.Follower,
      onPower: (host: SimulatedHost, isOn: boolean) => this.#onPower(host, isOn),
    };
    this.hosts = cluster.nodes.map(({ id }, i) => new SimulatedHost(id, i < managers, deps));
    this.leader = this.hosts[seed % managers];
  }

  static async start(options: WorldOptions): Promise<World> {
    const { seed, managers, workers, production = PRODUCTION } = options;
    let world: World | undefined;
    const consensus = { status: () => (world as World).#raftStatus() };
    const cluster = await SimulatedCluster.start({
      nodes: managers + workers,
      seed,
      behaviour: ({ serviceName }) => ({
        startMs: 300,
        stopMs: 500,
        readyMs: serviceName === 'db' ? 4_000 : 600,
      }),
      ...(options.hasWriteFaults && { faults: new SeededRandom(seed + 1) }),
      loop: (deps, signal) => production.runMaintenance({ ...deps, consensus }, signal),
    });
    world = new World(cluster, options);
    for (const host of world.hosts) {
      await host.startDaemon();
      const managerStatus = host.isManager
        ? ManagerStatus.fromPartial({ raftId: host.id })
        : undefined;
      await cluster.changeNode(host.id, (node) => ({ ...node, managerStatus }));
    }
    await world.tick();
    return world;
  }

  get store() {
    return this.cluster.fixture.store;
  }

  get nowMs(): number {
    return this.cluster.fixture.clock.monotonicMs();
  }

  get plan(): MaintenancePlan | undefined {
    return this.store.cluster()?.maintenance?.plan;
  }

  node({ id }: SimulatedHost): Node {
    return this.store.get('node', id) as Node;
  }

  host(nodeId: string): SimulatedHost {
    return this.hosts.find(({ id }) => id === nodeId) as SimulatedHost;
  }

  createService(name: string, replicas: number, spec: Partial<ServiceSpec> = {}): Promise<string> {
    const mode = { $case: 'replicated', value: { replicas } } as const;
    return this.cluster.create(
      serviceFixture({ spec: { name, mode, task: taskSpecFixture(), ...spec } }),
    );
  }

  /** Creates a replicated volume. The second copy is outdated until its host has been up for `CATCH_UP_MS`. */
  async addVolume(first: SimulatedHost, second: SimulatedHost): Promise<void> {
    second.changedAtMs = this.nowMs;
    const replication = { copies: [first.id, second.id], current: [first.id], formatted: true };
    const volume = Volume.fromPartial({
      id: 'volume',
      meta: {},
      spec: { name: 'shared' },
      replication,
    });
    await this.cluster.fixture.writer.write([createAction('volume', volume)]);
  }

  ready(serviceId: string) {
    return this.cluster
      .tasks(serviceId)
      .filter(
        ({ status, desiredState, nodeId }) =>
          desiredState === TaskState.RUNNING &&
          status?.state === TaskState.RUNNING &&
          status.healthy &&
          this.host(nodeId).isOn,
      );
  }

  change(request: Parameters<typeof ChangeMaintenanceRequest.fromPartial>[0]) {
    return changeMaintenance(this.cluster.fixture, ChangeMaintenanceRequest.fromPartial(request));
  }

  start(kind: PlanKind, nodeIds: string[] = []) {
    const upgrade = {
      version: NEW_VERSION,
      packages: { amd64: 'a'.repeat(64) },
      batchSize: BATCH_SIZE,
    };
    return this.change({
      action: 'start',
      spec: { kind, timeoutMs: TIMEOUT_MS, nodeIds, ...upgrade },
    });
  }

  async until(what: string, holds: () => boolean, limitMs = 200_000): Promise<void> {
    const endMs = this.nowMs + limitMs;
    while (!holds()) {
      if (this.nowMs > endMs) throw new Error(`timed out waiting for ${what}: ${this.describe()}`);
      await this.tick();
    }
  }

  async run(durationMs: number): Promise<void> {
    const endMs = this.nowMs + durationMs;
    while (this.nowMs < endMs) await this.tick();
  }

  async tick(): Promise<void> {
    this.#replicatedIndex = this.store.index;
    await this.cluster.fixture.clock.advance(TICK_MS);
    await this.#elect();
    if (this.leader === undefined) return;
    if (this.#lostTasks.length > 0) await this.#write(this.#lostTasks.splice(0));
    for (const host of this.hosts) await this.#session(host);
    await this.#replicate();
    await this.cluster.run(0);
  }

  async loseLeader(): Promise<void> {
    if (this.leader === undefined) return;
    this.leader = undefined;
    this.#leaderChangedAtMs = this.nowMs;
    await this.cluster.stopLeading();
  }

  async close(): Promise<void> {
    for (const host of this.hosts) host.stopDaemon();
    await this.cluster.stopLeading();
  }

  describe(): string {
    const nodes = this.hosts.map((host) => {
      const { phase = '', note = '', error = '' } = this.node(host).maintenance ?? {};
      return `${host.id.slice(-1)}=${phase} ${note}${error}`.trim();
    });
    return `${this.plan?.state} ${this.plan?.message} [${nodes.join(', ')}]`;
  }

  async #elect(): Promise<void> {
    const managers = this.hosts.filter(({ isManager }) => isManager);
    const running = managers.filter(({ follower }) => follower !== undefined);
    const hasQuorum = running.length > managers.length / 2;
    if (!hasQuorum || this.leader?.follower === undefined) await this.loseLeader();
    if (
      this.leader !== undefined ||
      !hasQuorum ||
      this.nowMs < this.#leaderChangedAtMs + ELECTION_MS
    )
      return;
    this.leader = running[Math.floor(this.random.next() * running.length)];
    this.#leaderChangedAtMs = this.nowMs;
    this.cluster.lead();
  }

  #raftStatus(): ConsensusStatus {
    const members = this.hosts
      .filter(({ isManager }) => isManager)
      .map(({ id, follower, changedAtMs }) => ({
        member: RaftMember.fromPartial({ raftId: id, nodeId: id }),
        learner: false,
        active: follower !== undefined,
        matchIndex: this.nowMs - changedAtMs >= CATCH_UP_MS ? this.#replicatedIndex : 0,
      }));
    const raftId = this.leader?.id ?? '';
    const { index } = this.store;
    return {
      raftId,
      leaderRaftId: raftId,
      isLeader: true,
      term: 1,
      members,
      appliedIndex: index,
      commitIndex: index,
      leaderHeardAtMs: 0,
    };
  }

  /** Delivers the node's order and its report, each with a random delay, or else applies the node's deadline. */
  async #session(host: SimulatedHost): Promise<void> {
    const node = this.node(host);
    const { follower, changedAtMs, version } = host;
    this.cluster.silence(host.id, follower === undefined);
    const withState = (state: NodeState) => ({
      ...node,
      status: { message: '', address: '', ...node.status, state },
    });
    if (follower === undefined) {
      const silentMs = this.nowMs - Math.max(changedAtMs, this.#leaderChangedAtMs);
      if (
        node.status?.state === NodeState.DOWN ||
        silentMs <= Math.max(HEARTBEAT_TIMEOUT_MS, allowedSilenceMs(node))
      )
        return;
      this.onDown(host);
      return this.#write([updateAction('node', withState(NodeState.DOWN))]);
    }
    if (this.random.next() < 0.7) follower.update(updateFor(node, agentClusterInfo(this.store)));
    const description = node.description && {
      ...node.description,
      shoalVersion: version,
      maintenance: follower.report,
      proxyProblem: host.proxyProblem,
    };
    const next = { ...withState(NodeState.READY), description };
    const isFirst = node.description?.shoalVersion === undefined && version === OLD_VERSION;
    if (!sameValue(next, node) && (isFirst || this.random.next() < 0.7))
      await this.#write([updateAction('node', next)]);
  }

  /** A copy is outdated while its host is off, and current again some time later. The last current copy stays current. */
  async #replicate(): Promise<void> {
    const volume = this.store.get('volume', 'volume');
    if (volume?.replication === undefined) return;
    const { copies, current: before } = volume.replication;
    const current = copies.filter((id) => {
      const { isOn, changedAtMs } = this.host(id);
      return isOn && (before.includes(id) || this.nowMs - changedAtMs >= CATCH_UP_MS);
    });
    if (current.length === 0 || sameValue(current, before)) return;
    await this.#write([
      updateAction('volume', { ...volume, replication: { ...volume.replication, current } }),
    ]);
  }

  #onPower(host: SimulatedHost, isOn: boolean): void {
    this.cluster.silence(host.id, true);
    if (!isOn) {
      this.onPowerOff(host);
      return;
    }
    for (const { id, status } of this.store.tasksOfNode(host.id)) {
      if (status?.state !== TaskState.RUNNING) continue;
      this.#lostTasks.push(
        taskStatusAction(id, TaskStatus.fromPartial({ state: TaskState.SHUTDOWN })),
      );
    }
  }

  /** A conflict with one of the leader's writes is repeated by the next tick. */
  async #write(actions: readonly StoreAction[]): Promise<void> {
    await this.cluster.fixture.writer.write(actions).catch((error: unknown) => {
      if (!isShoalError(error, 'out-of-sequence')) throw error;
    });
  }
}

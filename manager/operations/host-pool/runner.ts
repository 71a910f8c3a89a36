import { KeyedWorkers } from '../../../shared/async/keyed-workers.ts';
import { ClockSteps } from '../../../shared/clock-steps.ts';
import { nsToMs } from '../../../shared/docker/units.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { NodeLoad } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  type Cluster,
  HostPool,
  type Node,
  NodeAvailability,
  type NodeContents,
  NodeState,
  type PoolHost,
  type Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import { POOL_HOST_LABEL } from '../../../shared/labels/names.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import { clusterMounts } from '../../../shared/model/volume/cluster-mounts.ts';
import { isLeftCopy } from '../../../shared/model/volume/copy-records.ts';
import { newJoinSecret } from '../../../shared/pki/join-token.ts';
import { isLastCopy, itemText } from '../../../shared/volumes/inventory.ts';
import type { NodeGet } from '../../../shared/volumes/node-report.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
  type Unit,
} from '../../model/loop/loop.ts';
import { TaskScan } from '../../model/loop/task-scan.ts';
import { isDown, isJoining } from '../../model/nodes/node-state.ts';
import { mounters } from '../../model/volumes/locations/volume-set.ts';
import { askContents } from '../../safety/ask-contents.ts';
import { isReady as isReadyTask } from '../../safety/availability.ts';
import { Blockers } from '../../safety/blockers.ts';
import { nodeInventory } from '../../safety/inventory.ts';
import { hypotheticalReplacement } from '../../scheduling/orchestrator/next-task.ts';
import type { Account } from '../../scheduling/scheduler/account.ts';
import { isPending, type Mirror } from '../../scheduling/scheduler/mirror.ts';
import { groupKey } from '../../scheduling/scheduler/plan.ts';
import { pluginsOf } from '../../scheduling/scheduler/plugins.ts';
import { removeAction, updateAction } from '../../store/tables.ts';
import type { ChangeBatch } from '../../store/types.ts';
import { type Demand, demandOf, type WaitingTasks } from './demand.ts';
import { type HostProgram, programInput } from './program.ts';
import { shortageTasks } from './shortage.ts';
import { dispensableCheck, spareNodes } from './spare.ts';
import { dueCalls, type PoolEffect, type PoolNode, type ProgramResult, stepPool } from './step.ts';

/** Minimum interval between node autoscaling decisions, because tasks change far more often than hosts need to. */
const PERIOD_MS = 1_000;
/**
 * Maximum sleep time. Timers do not follow wall clock changes, so this limits how long a clock change goes unnoticed.
 */
const MAX_SLEEP_MS = 3600_000;
/** Interval at which packing reads the nodes' loads, whose changes cause no commit. */
const LOAD_PERIOD_MS = 10_000;
/** Time for the tasks of a drained host to become ready elsewhere. */
const DRAIN_TIMEOUT_MS = 600_000;
const CHECK_TIMEOUT_MS = 30_000;
const NO_DEMAND: Demand = { hosts: 0, reason: '', note: '' };
const NO_PROGRAM =
  'host-program is not configured on the leader: set it in the shoald.yaml of each manager';

export type HostPoolDeps = LeaderDeps &
  Readonly<{
    /**
     * The operator's executable that provisions and removes hosts, or undefined if this manager has none configured.
     */
    program: HostProgram | undefined;
    rootDigest: (certificatePem: string) => string;
    account: Account;
    getFromNode: NodeGet;
    /** Returns the current loads by node id. Without it, every node counts as idle. */
    loads?: () => Readonly<Record<string, NodeLoad>>;
  }>;

/** Runs the leader loop for node autoscaling. Resolves after `signal` aborts and all program calls have finished. */
export async function runHostPool(deps: HostPoolDeps, signal: AbortSignal): Promise<void> {
  const loop = new PoolLoop(deps, signal);
  await runLeaderLoop(deps, loop, signal);
  await loop.ended();
}

/**
 * Collects the input for `stepPool`, stores its result, and then runs the operator's executable to provision or remove
 * hosts.
 */
class PoolLoop implements LoopBody {
  readonly name = 'host-pool';
  readonly #deps: HostPoolDeps;
  readonly #steps: ClockSteps;
  readonly #signal: AbortSignal;
  #wake: () => void = () => undefined;
  /** Tasks that are waiting for a node. They are tracked only while node autoscaling is configured. */
  readonly #waiting = new Map<string, Task>();
  #isTracking = false;
  /** The tasks that existed when tracking began, until all of them are loaded. */
  #scan: TaskScan | undefined;
  /** When each pool node became idle, by node id. The value is undefined while the node is busy. */
  readonly #idleSinceMs = new Map<string, number | undefined>();
  /** Running invocations of the provisioning executable, by host name. */
  readonly #calls: KeyedWorkers;
  #results: ProgramResult[] = [];
  /** The responses of drained nodes since the last decision, by `checkKey`. */
  readonly #checked = new Map<string, NodeContents>();
  /** Number of results of the provisioning executable (`#results`) that the current pass of the loop has processed. */
  #consumedResults = 0;
  #reports: PoolEffect[] = [];
  #decidedAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: HostPoolDeps, signal: AbortSignal) {
    this.#deps = deps;
    this.#steps = new ClockSteps(deps.clock);
    this.#signal = signal;
    this.#calls = new KeyedWorkers(deps.clock, signal);
  }

  async ended(): Promise<void> {
    await this.#calls.exited();
  }

  start(wake: () => void): void {
    this.#wake = wake;
  }

  onCommit(batch: ChangeBatch): boolean {
    if (!this.#hasPool()) {
      if (this.#waiting.size > 0) this.#waiting.clear();
      [this.#isTracking, this.#scan] = [false, undefined];
      return false;
    }
    let needsRound = false;
    for (const change of batch.changes) {
      const { table, action, object } = change;
      if (['cluster', 'node', 'service', 'release', 'volume', 'claim', 'location'].includes(table))
        needsRound = true;
      if (change.table === 'autoscaling') {
        const { object: now, previous } = change;
        const hasShortage = (now.memory?.shortage ?? previous?.memory?.shortage) !== undefined;
        needsRound ||= hasShortage || now.size !== previous?.size || this.#waiting.size > 0;
      }
      if (table !== 'task') continue;
      const before = this.#waiting.size;
      if (action === 'remove') this.#waiting.delete(object.id);
      else this.#follow(object);
      needsRound ||= before !== this.#waiting.size || this.#isInPool(object.nodeId);
    }
    return needsRound;
  }

  decide(): Round {
    const { store, clock, random, program } = this.#deps;
    const cluster = store.cluster();
    const spec = cluster?.spec?.hostPool;
    if (cluster === undefined || spec === undefined) return { units: [] };
    if (!this.#load()) return { units: [], wakeInMs: 0 };
    const restMs = this.#decidedAtMs + PERIOD_MS - clock.monotonicMs();
    if (restMs > 0) return { units: [], wakeInMs: restMs };
    const { mirror } = this.#deps.account;
    if (mirror === undefined) return { units: [], wakeInMs: PERIOD_MS };
    this.#decidedAtMs = clock.monotonicMs();
    const steppedMs = this.#steps.take();
    for (const [id, sinceMs] of this.#idleSinceMs)
      this.#idleSinceMs.set(id, sinceMs && sinceMs + steppedMs);
    const nowMs = clock.now();
    const before = adopted(cluster.hostPool ?? HostPool.fromPartial({}), store.all('node'), nowMs);
    const { demand, atMs: pendingAtMs } = this.#demand(before, mirror, nowMs);
    if (program === undefined) return withNote(cluster, NO_PROGRAM);
    this.#consumedResults = this.#results.length;
    const { pool, effects, atMs } = stepPool(before, {
      nowMs,
      adjust: this.#steps.adjust,
      spec,
      nodes: this.#nodes(before, nowMs, spec.pack && demand.hosts === 0),
      answers: this.#results,
      demand,
      newName: () => `shoal-${newId(random).slice(0, 10)}`,
      newSecret: () => newJoinSecret(random),
    });
    this.#checked.clear();
    for (const host of pool.hosts)
      if (effects.some((one) => one.kind === 'check' && one.nodeId === host.nodeId))
        this.#check(host);
    this.#reports = effects.filter(({ kind }) => kind === 'report');
    const callsAtMs = dueCalls(pool, nowMs, this.#steps.adjust).atMs;
    const loadsAtMs =
      spec.pack && pool.hosts.length > spec.min ? nowMs + LOAD_PERIOD_MS : undefined;
    const next = [atMs, pendingAtMs, callsAtMs, loadsAtMs].filter((each) => each !== undefined);
    const wakeInMs =
      next.length === 0
        ? undefined
        : Math.min(Math.max(PERIOD_MS, Math.min(...next) - nowMs), MAX_SLEEP_MS);
    if (pool === cluster.hostPool) return { units: [], wakeInMs };
    const unit = [
      updateAction('cluster', { ...cluster, hostPool: pool }),
      ...this.#onNodes(effects),
    ];
    return { units: [unit], wakeInMs };
  }

  committed(): boolean {
    this.#results = this.#results.slice(this.#consumedResults);
    this.#consumedResults = 0;
    for (const report of this.#reports) {
      if (report.kind !== 'report') continue;
      this.#deps.log[report.level]('node autoscaling event', {
        host: report.host,
        message: report.message,
      });
    }
    this.#reports = [];
    this.#call();
    return false; // a finished provisioning call wakes the loop itself
  }

  failed(): void {
    this.#consumedResults = 0;
    this.#reports = [];
    this.#decidedAtMs = Number.NEGATIVE_INFINITY;
  }

  /**
   * Runs the provisioning executable for each host that is due. It acts only on committed state, so that the next
   * leader can continue the work.
   */
  #call(): void {
    const { store, clock, program, rootDigest } = this.#deps;
    const pool = store.cluster()?.hostPool;
    if (pool === undefined || program === undefined || !this.#hasPool()) return;
    for (const { host, action } of dueCalls(pool, clock.now(), this.#steps.adjust).calls) {
      const isAnswered = this.#results.some(({ name }) => name === host.name);
      if (this.#calls.has(host.name) || isAnswered) continue;
      const input = programInput(store, host, action, rootDigest);
      const step = async () => {
        const error = await program.call(action, input, this.#signal).catch(messageOf);
        if (this.#signal.aborted) return undefined;
        this.#results.push({ name: host.name, action, ...(error !== undefined && { error }) });
        return undefined;
      };
      this.#calls.request(host.name, () => ({ step, onExit: () => this.#wake() }));
    }
  }

  #check(host: PoolHost): void {
    const [key, node] = [checkKey(host), this.#deps.store.get('node', host.nodeId)];
    if (node === undefined || this.#calls.has(key)) return;
    const step = async () => {
      const query = { timeoutMs: CHECK_TIMEOUT_MS };
      this.#checked.set(key, await askContents(this.#deps, node, query, this.#signal));
      return undefined;
    };
    this.#calls.request(key, () => ({ step, onExit: () => this.#wake() }));
  }

  #hasPool(): boolean {
    return this.#deps.store.cluster()?.spec?.hostPool !== undefined;
  }

  #isInPool(nodeId: string): boolean {
    return this.#idleSinceMs.has(nodeId);
  }

  /** Loads the next slice of tasks, if any are left. Returns whether `#waiting` is complete. */
  #load(): boolean {
    const { store } = this.#deps;
    if (!this.#isTracking) [this.#isTracking, this.#scan] = [true, new TaskScan(store)];
    for (const task of this.#scan?.nextSlice() ?? []) {
      // If the task has changed since the scan began, `onCommit` has already handled it.
      if (isPending(task) && store.get('task', task.id) === task) this.#follow(task);
    }
    if (this.#scan?.isDone) this.#scan = undefined;
    return this.#scan === undefined;
  }

  #follow(task: Task): void {
    // Skip pending tasks that already have a node, such as those of global services.
    if (isPending(task) && task.nodeId === '') this.#waiting.set(task.id, task);
    else this.#waiting.delete(task.id);
  }

  /** Returns the demand of the pending tasks and the shortages that have lasted long enough. `atMs` is when the next one qualifies. */
  #demand(
    pool: HostPool,
    mirror: Mirror,
    nowMs: number,
  ): { demand: Demand; atMs: number | undefined } {
    const { store } = this.#deps;
    const { maxAdding = 0, pendingNs = 0, max = 0 } = store.cluster()?.spec?.hostPool ?? {};
    const groups = new Map<string, WaitingTasks & { tasks: Task[] }>();
    let next: number | undefined;
    for (const task of this.#waiting.values()) {
      const dueMs = this.#steps.adjust(task.meta?.createdAtMs ?? nowMs) + nsToMs(pendingNs);
      // Skip tasks without an error, because the scheduler has not evaluated them yet.
      if (dueMs > nowMs) next = Math.min(next ?? dueMs, dueMs);
      if (dueMs > nowMs || task.status?.err === '') continue;
      if (store.get('service', task.serviceId)?.hold !== undefined) continue;
      const key = groupKey(task);
      const group = groups.get(key);
      if (group !== undefined) group.tasks.push(task);
      else {
        const { serviceName } = task;
        const storage = clusterMounts(task.spec).length > 0 ? store : undefined;
        groups.set(key, { serviceName, tasks: [task], plugins: pluginsOf(store, task), storage });
      }
    }
    const waiting: WaitingTasks[] = [...groups.values()];
    this.#deps.account.withRoomCheck(store, (check) => {
      for (const scaling of store.all('autoscaling')) {
        const shortage = scaling.memory?.shortage;
        if (shortage === undefined) continue;
        const dueMs = this.#steps.adjust(shortage.sinceMs) + nsToMs(pendingNs);
        if (dueMs > nowMs) next = Math.min(next ?? dueMs, dueMs);
        else waiting.push(...shortageTasks(store, mirror, check, scaling));
      }
    });
    if (waiting.length === 0) return { demand: NO_DEMAND, atMs: next };
    const adding = pool.hosts.filter(({ state }) => state === 'adding').length;
    const demand = demandOf({
      waiting: waiting.map((group) => ({ ...group, isOneClient: this.#isOneClient(group) })),
      sizes: mirror.sizes,
      sample: pool.sample,
      other: [...store.all('node')].find(isReady)?.description,
      everywhere: [...store.all('service')].filter(({ spec }) => spec?.mode?.$case === 'global'),
      adding,
      most: Math.min(maxAdding, max),
    });
    return { demand, atMs: next };
  }

  #isOneClient({ tasks: [task] }: WaitingTasks): boolean {
    return this.#deps.store.get('autoscaling', task?.serviceId ?? '')?.memory?.isOneClient === true;
  }

  #nodes(pool: HostPool, nowMs: number, canMove: boolean): Map<string, PoolNode> {
    const { store } = this.#deps;
    const nodes = new Map<string, PoolNode>();
    const blockers = new Blockers(store, []);
    const keepReasons = new Map(
      pool.hosts.map((host) => [host.nodeId, this.#keepReason(host, blockers)]),
    );
    const removable = pool.hosts.filter(
      ({ state, nodeId }) => state === 'joined' && !keepReasons.get(nodeId),
    );
    const spare = this.#spare(canMove ? removable.map(({ nodeId }) => nodeId) : []);
    for (const host of pool.hosts) {
      const { nodeId } = host;
      const node = nodeId === '' ? undefined : store.get('node', nodeId);
      if (node === undefined) continue;
      const tasks = [...store.tasksOfNode(nodeId)].filter(
        // A down node cannot report exits, so treat its tasks as stopped once they have been asked to stop.
        ({ status, desiredState }) =>
          !isTerminal(status?.state ?? 0) && (!isDown(node) || isWanted(desiredState)),
      );
      const keepReason = keepReasons.get(nodeId);
      const moving = tasks.filter(({ serviceId }) => !this.#isEverywhere(serviceId));
      const isBusy = keepReason !== undefined || (!spare.has(nodeId) && moving.length > 0);
      const idleSinceMs = isBusy ? undefined : (this.#idleSinceMs.get(nodeId) ?? nowMs);
      nodes.set(nodeId, {
        node,
        isReady: isReady(node),
        isDown: isDown(node),
        idleSinceMs,
        tasks: tasks.length,
        servingTasks: moving.filter((task) => isReadyTask(store, task)).length,
        keepReason,
        isChecked: this.#checked.has(checkKey(host)),
      });
    }
    // Idle times are kept only in memory. A new leader starts them from zero, so an idle host may be removed a little
    // later.
    this.#idleSinceMs.clear();
    for (const [id, { idleSinceMs }] of nodes) this.#idleSinceMs.set(id, idleSinceMs);
    return nodes;
  }

  /** Returns the pool nodes whose tasks would fit on other nodes. */
  #spare(candidateIds: readonly string[]): Set<string> {
    const { store } = this.#deps;
    const { mirror } = this.#deps.account;
    if (candidateIds.length === 0 || mirror === undefined) return new Set();
    return spareNodes({
      loads: this.#deps.loads?.() ?? {},
      mirror,
      isDispensable: dispensableCheck({ store, mirror }),
      tasksOfNode: (id) => store.tasksOfNode(id),
      pool: candidateIds,
      isEverywhere: (id) => this.#isEverywhere(id),
      pluginsOf: (task) => pluginsOf(store, task),
      replacementOf: (task) => hypotheticalReplacement(store, task),
    });
  }

  #keepReason(host: PoolHost, blockers: Blockers): string | undefined {
    const { store } = this.#deps;
    const node = store.get('node', host.nodeId);
    if (node === undefined) return undefined;
    const { items, unknown } = nodeInventory(store, node.id, this.#checked.get(checkKey(host)));
    const last = items.find(isLastCopy);
    if (last !== undefined)
      return `the node ${last.content === 'data' ? 'has' : 'can have'} the only copy of ${itemText(last)}`;
    if (this.#hasVolumes(node.id)) return 'the node has a volume';
    const path = store
      .byKey('location', 'node', node.id)
      .find((copy) => isHostPath(copy.volume) && mounters(store, copy).length > 0);
    if (path !== undefined) return `a service is tied to the host path ${path.volume} on the node`;
    return unknown ?? blockers.of(node, 'removal')?.reason;
  }

  /** Reports whether services depend on the node for a volume, even for an empty one. */
  #hasVolumes(nodeId: string): boolean {
    const { store } = this.#deps;
    const isVolume = ({ volume }: Readonly<{ volume: string }>) => !isHostPath(volume);
    return (
      store.countByKey('claim', 'node', nodeId) > 0 ||
      store.countByKey('volume', 'copy', nodeId) > 0 ||
      store.byKey('location', 'node', nodeId).some(isVolume) ||
      store.byKey('location', 'formerNode', nodeId).filter(isVolume).some(isLeftCopy)
    );
  }

  #isEverywhere(serviceId: string): boolean {
    return this.#deps.store.get('service', serviceId)?.spec?.mode?.$case === 'global';
  }

  #onNodes(effects: readonly PoolEffect[]): Unit {
    return effects.flatMap((effect) => {
      if (effect.kind === 'report' || effect.kind === 'check') return [];
      const node = this.#deps.store.get('node', effect.nodeId);
      if (node?.spec === undefined) return [];
      if (effect.kind === 'forget') return [removeAction('node', node.id)];
      const { drainUntilMs: _, ...rest } = node.spec;
      const spec =
        effect.kind === 'drain'
          ? {
              ...rest,
              availability: NodeAvailability.DRAIN,
              drainUntilMs: this.#deps.clock.now() + DRAIN_TIMEOUT_MS,
            }
          : { ...rest, availability: NodeAvailability.ACTIVE };
      return [updateAction('node', { ...node, spec })];
    });
  }
}

/** Returns a round that only updates the status note of the host pool, if the note has changed. */
function withNote(cluster: Cluster, note: string): Round {
  const pool = cluster.hostPool ?? HostPool.fromPartial({});
  if (pool.note === note) return { units: [] };
  return { units: [[updateAction('cluster', { ...cluster, hostPool: { ...pool, note } })]] };
}

/** Identifies one drain of a host. */
const checkKey = ({ name, sinceMs }: PoolHost) => `${name} ${sinceMs}`;

function isReady(node: Node): boolean {
  return node.status?.state === NodeState.READY && !isJoining(node);
}

/**
 * Adds the hosts that have a pool label on their node but are missing from the pool. This happens after a restore from
 * backup, or after a manager without pool support wrote the cluster object.
 */
function adopted(pool: HostPool, nodes: Iterable<Node>, nowMs: number): HostPool {
  const known = new Set(pool.hosts.map(({ name }) => name));
  const lost: PoolHost[] = [];
  for (const { id, spec } of nodes) {
    const name = spec?.labels[POOL_HOST_LABEL] ?? '';
    if (name === '' || known.has(name)) continue;
    known.add(name);
    lost.push({
      name,
      state: 'joined',
      sinceMs: nowMs,
      joinSecret: '',
      nodeId: id,
      accepted: true,
      failures: 0,
      error: '',
      failedAtMs: 0,
      reason: '',
    });
  }
  return lost.length === 0 ? pool : { ...pool, hosts: [...pool.hosts, ...lost] };
}

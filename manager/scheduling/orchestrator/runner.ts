import { ClockSteps } from '../../../shared/clock-steps.ts';
import { messageOf } from '../../../shared/errors.ts';
import {
  type Node,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isAttachment } from '../../../shared/model/network/attachment.ts';
import { runsServer } from '../../../shared/model/replica/diagnosis.ts';
import { isOneOff } from '../../../shared/model/service/one-off.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import {
  closedPortsOf,
  hasListenedOn,
  isUnresponsive,
} from '../../../shared/model/service/readiness.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { restartsOf } from '../../../shared/model/service/restart-policy.ts';
import { isTerminal } from '../../../shared/model/service/task-state.ts';
import { isCurrentCopy } from '../../../shared/model/volume/copy-records.ts';
import { taskReason } from '../../../shared/reasons/read.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
  type Unit,
} from '../../model/loop/loop.ts';
import { TaskScan } from '../../model/loop/task-scan.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { outwardOnlyNodes } from '../../model/nodes/outward-only.ts';
import { budgetKeyOf } from '../../model/services/availability-group.ts';
import { type SlotId, slotIdOf } from '../../model/services/replica-tasks.ts';
import { isUpdating } from '../../model/services/service-policy.ts';
import { peersOf } from '../../model/volumes/locations/bindings.ts';
import { setOfLocation } from '../../model/volumes/locations/volume-set.ts';
import type { Change, ChangeBatch, ReadView } from '../../store/types.ts';
import type { ClusterContext, TaskLifetime } from './context.ts';
import { stateOf } from './draft.ts';
import { EvictionLimiter } from './eviction.ts';
import { ServiceWork } from './service-work.ts';

/**
 * A round takes no further service after it has produced this many atomic groups of store writes, or examined this many
 * tasks. The rest wait for the next round, so that the event loop is not blocked.
 */
const ROUND_UNITS = 500;
const ROUND_TASKS = 2_000;
/** Retry delay for a service whose reconciliation throws. Other services are not affected. */
const BROKEN_RETRY_MS = 5000;
const DEFAULT_HISTORY_LIMIT = 5; // Swarm's default

/** Returns the highest replica count that has room, or undefined if `replicas` has. */
type RoomCheck = (service: Service, replicas: number) => Readonly<{ replicas: number }> | undefined;

export type OrchestratorDeps = LeaderDeps &
  Readonly<{
    autoscaler?: Required<Pick<ClusterContext, 'activityOf'>>;
    /** The scheduler's account of the nodes. */
    account?: { withRoomCheck<T>(view: ReadView, run: (check: RoomCheck) => T): T };
  }>;

/** Runs the leader loop that orchestrates services and jobs. Resolves when `signal` aborts. */
export function runOrchestrator(deps: OrchestratorDeps, signal: AbortSignal): Promise<void> {
  return runLeaderLoop(deps, new Orchestrator(deps), signal);
}

/** Tracks which services and slots need reconciling and when. `reconcile.ts` makes the decisions. */
export class Orchestrator implements LoopBody {
  readonly name = 'orchestrator';
  readonly #deps: OrchestratorDeps;
  readonly #steps: ClockSteps;
  /** The services to reconcile in the next rounds. */
  readonly #dirty = new Set<string>();
  /** The remaining work for each service, by service id. A service without an entry is reconciled as a whole. */
  readonly #work = new Map<string, ServiceWork>();
  readonly #globals = new Set<string>();
  readonly #wakeAtMs = new Map<string, number>();
  readonly #eviction = new EvictionLimiter();
  /** Observed task lifetimes of the services that are being updated, by service id and task id. */
  readonly #lifetimes = new Map<string, Map<string, TaskLifetime>>();
  /** The monotonic time at which this leader saw each down node go down. */
  readonly #downAtMs = new Map<string, number>();
  #inProgress: string[] = [];
  /** The tasks that existed when this manager became the leader, until all of them are checked. */
  #scan: TaskScan | undefined;
  /** The store's format at the last commit. A migration changes how tasks restart. */
  #format: number;

  constructor(deps: OrchestratorDeps) {
    this.#deps = deps;
    this.#steps = new ClockSteps(deps.clock);
    this.#format = deps.store.format;
  }

  start(): void {
    const { store, clock } = this.#deps;
    const nowMs = clock.now();
    for (const service of store.all('service')) {
      this.#dirty.add(service.id);
      this.#follow(service, nowMs);
    }
    this.#scan = new TaskScan(store);
    const down = [...store.all('node')].filter(isDown);
    for (const { id } of down) this.#downAtMs.set(id, clock.monotonicMs());
    for (const node of down.sort((a, b) => changedAtMs(a) - changedAtMs(b))) {
      this.#eviction.wentDown([node.id], Math.min(nowMs, changedAtMs(node)), store.count('node'));
    }
  }

  onCommit(batch: ChangeBatch): boolean {
    const before = this.#dirty.size;
    const nowMs = this.#now();
    const wentDown: string[] = [];
    const { store } = this.#deps;
    if (store.format !== this.#format)
      for (const { id } of store.all('service')) this.#dirtyService(id);
    this.#format = store.format;
    for (const change of batch.changes) {
      if (change.table === 'task') this.#onTask(change, nowMs);
      else if (change.table === 'service') this.#onService(change, nowMs);
      else if (change.table === 'node') this.#onNode(change, nowMs, wentDown);
      else if (change.table === 'cluster') this.#onCluster(change);
      else if (change.table === 'claim') this.#onClaim(change);
      else if (change.table === 'location') this.#onLocation(change);
      else if (change.table === 'volume') this.#onVolume(change);
    }
    if (wentDown.length > 0) {
      this.#eviction.wentDown(wentDown, nowMs, this.#deps.store.count('node'));
    }
    return this.#dirty.size > before;
  }

  decide(): Round {
    const { store } = this.#deps;
    const nowMs = this.#now();
    this.#findLeftoverTasks();
    for (const [id, atMs] of this.#wakeAtMs) if (atMs <= nowMs) this.#dirty.add(id);
    const context = this.#context(nowMs);
    const units: Unit[] = [];
    let examinedTasks = 0;
    this.#inProgress = [];
    // The members of an availability group share a budget, so the writes of a second one would conflict.
    const written = new Set<string>();
    for (const id of this.#dirty) {
      if (units.length >= ROUND_UNITS || examinedTasks >= ROUND_TASKS) break;
      const service = store.get('service', id);
      const budgetKey = service === undefined ? id : budgetKeyOf(service);
      if (written.has(budgetKey)) continue;
      this.#dirty.delete(id);
      this.#wakeAtMs.delete(id);
      this.#inProgress.push(id);
      try {
        const work = this.#work.get(id) ?? new ServiceWork(id);
        const outcome = work.reconcile(store, context);
        if (work.isSteady) this.#work.set(id, work);
        else this.#work.delete(id);
        examinedTasks += 1 + outcome.examinedTasks;
        for (const unit of outcome.units) units.push(unit);
        if (outcome.units.length > 0) written.add(budgetKey);
        if (outcome.wakeAtMs !== undefined) this.#wakeAtMs.set(id, outcome.wakeAtMs);
      } catch (error) {
        this.#deps.log.error('failed to reconcile service', { id, error: messageOf(error) });
        this.#work.delete(id);
        this.#wakeAtMs.set(id, nowMs + BROKEN_RETRY_MS);
      }
    }
    const hasMore = this.#dirty.size > 0 || this.#scan !== undefined;
    return { units, wakeInMs: hasMore ? 0 : this.#wakeInMs(nowMs) };
  }

  failed(): void {
    for (const id of this.#inProgress) this.#dirtyService(id);
    this.#inProgress = [];
  }

  /** Returns the wall time. If the clock has stepped, it first moves the times in memory, so that no wait changes its length. */
  #now(): number {
    const nowMs = this.#deps.clock.now();
    const byMs = this.#steps.take();
    if (byMs === 0) return nowMs;
    this.#eviction.shift(byMs);
    for (const lifetimes of this.#lifetimes.values()) {
      for (const [id, { runningSinceMs, endedAtMs }] of lifetimes) {
        lifetimes.set(id, {
          ...(runningSinceMs !== undefined && { runningSinceMs: runningSinceMs + byMs }),
          ...(endedAtMs !== undefined && { endedAtMs: endedAtMs + byMs }),
        });
      }
    }
    for (const id of this.#wakeAtMs.keys()) this.#dirtyService(id);
    return this.#deps.clock.now();
  }

  /** Checks the next slice of tasks for those whose service was removed but that no leader has cleaned up. */
  #findLeftoverTasks(): void {
    if (this.#scan === undefined) return;
    for (const { serviceId } of this.#scan.nextSlice()) {
      if (this.#deps.store.get('service', serviceId) === undefined) this.#dirtyService(serviceId);
    }
    if (this.#scan.isDone) this.#scan = undefined;
  }

  #context(nowMs: number): ClusterContext {
    const { store, random, clock } = this.#deps;
    const spec = store.cluster()?.spec;
    return {
      view: store,
      presence: this.#deps.liveness,
      nowMs,
      adjust: this.#steps.adjust,
      leadingSinceMs: this.#steps.createdAtMs,
      historyLimit: spec?.taskHistoryLimit ?? DEFAULT_HISTORY_LIMIT,
      defaultLogDriver: spec?.defaultLogDriver,
      storage: store,
      locations: store,
      node: (id) => store.get('node', id),
      nodes: () => store.all('node'),
      mayReplaceAtMs: (nodeId) => this.#eviction.mayReplaceAtMs(nodeId),
      downForMs: (nodeId) =>
        clock.monotonicMs() - (this.#downAtMs.get(nodeId) ?? clock.monotonicMs()),
      downSinceMs: (nodeId) => this.#eviction.downSinceMs(nodeId),
      lifetime: (taskId) => this.#lifetimeOf(taskId),
      sharesNetwork: (name) => store.countByKey('service', 'networkOf', name) > 0,
      activityOf: (task) => this.#deps.autoscaler?.activityOf(task),
      roomFor: (service, count) => this.#roomFor(service, count),
      newId: () => newId(random),
    };
  }

  #roomFor(service: Service, count: number): number {
    const { account, store } = this.#deps;
    const replicas = replicasOf(service.spec) ?? 0;
    const room = account?.withRoomCheck(store, (check) => check(service, replicas + count));
    return room === undefined ? count : Math.max(0, room.replicas - replicas);
  }

  #wakeInMs(nowMs: number): number | undefined {
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const atMs of this.#wakeAtMs.values()) earliestMs = Math.min(earliestMs, atMs);
    // Timer delays are limited to 32 bits of milliseconds, so sleep for at most a day.
    return earliestMs === Number.POSITIVE_INFINITY
      ? undefined
      : Math.min(Math.max(1, earliestMs - nowMs), 86_400_000);
  }

  // ---- Store changes: mark the services and slots that need reconciling ----

  #onTask(change: Extract<Change, { table: 'task' }>, nowMs: number): void {
    const { object, previous, action } = change;
    // Nodes manage their own attachments. The orchestrator reacts only when the node itself changes.
    if (isAttachment(object)) return;
    // A one-off task belongs to no slot, and only the reconciliation of the whole service supervises it.
    if (isOneOff(object)) this.#dirtyService(object.serviceId);
    // The slot is part of the service's next reconciliation, even if this change does not require one.
    const work = this.#work.get(object.serviceId);
    work?.slotChanged(slotIdOf(object));
    if (previous?.slot === 0) work?.slotChanged(slotIdOf(previous));
    if (action === 'create') {
      if (object.exitOf !== undefined) this.#recordExit(object, object.exitOf, nowMs);
      // This loop created the task. Reconcile again, because a write with an unknown outcome may have created a
      // duplicate.
      this.#dirty.add(object.serviceId);
      return;
    }
    if (action === 'remove') {
      this.#lifetimes.get(object.serviceId)?.delete(object.id);
      this.#dirty.add(object.serviceId);
      return;
    }
    if (previous === undefined) return;
    const [was, is] = [stateOf(previous), stateOf(object)];
    // States before RUNNING need no action, except for those of steps and prepared replacements,
    // and for errors that an update or a move reports (see below).
    const isPrepared = is === TaskState.READY && object.desiredState === TaskState.READY;
    const isNewRun = restartsOf(object.status) !== restartsOf(previous.status);
    if (isNewRun) this.#lifetimes.get(object.serviceId)?.delete(object.id);
    if (isNewRun || (is !== was && (is >= TaskState.RUNNING || isPrepared || isPreStart(object)))) {
      this.#recordLifetime(object, nowMs);
      this.#dirty.add(object.serviceId);
    } else if (
      object.desiredState !== previous.desiredState ||
      // A rolling update waits for its new tasks to be ready, so a change in health matters.
      (is === TaskState.RUNNING && object.status?.healthy !== previous.status?.healthy) ||
      object.status?.nextImage?.requestedAtMs !== previous.status?.nextImage?.requestedAtMs ||
      object.status?.hasFiles !== previous.status?.hasFiles ||
      isUnresponsive(object) !== isUnresponsive(previous) ||
      object.awaitedPorts?.ports.some((port) => hasListenedOn(object, port)) ||
      (isPreStart(object) && runsServer(taskReason(object.status))) ||
      closedPortsOf(object).length !== closedPortsOf(previous).length ||
      // The node can fail or be drained while the scheduler's assignment is being committed.
      (object.nodeId !== previous.nodeId && this.#hasChangedSince(object.nodeId, previous))
    ) {
      this.#dirty.add(object.serviceId);
    } else if (
      (object.status?.err !== previous.status?.err ||
        (is === TaskState.RUNNING && object.status?.message !== previous.status?.message)) &&
      (this.#lifetimes.has(object.serviceId) || this.#mayBeReplacement(object))
    ) {
      this.#dirty.add(object.serviceId);
    }
  }

  #onService(change: Extract<Change, { table: 'service' }>, nowMs: number): void {
    const { object } = change;
    // A change of one service can change the volumes that its whole placement group uses.
    for (const { id } of peersOf(this.#deps.store, object)) this.#dirtyService(id);
    if (change.action === 'remove') {
      this.#globals.delete(object.id);
      this.#lifetimes.delete(object.id);
    } else {
      this.#follow(object, nowMs);
    }
  }

  #onNode(change: Extract<Change, { table: 'node' }>, nowMs: number, wentDown: string[]): void {
    const { object, previous } = change;
    const total = this.#deps.store.count('node');
    if (change.action === 'remove' || !isDown(object)) this.#downAtMs.delete(object.id);
    else if (!this.#downAtMs.has(object.id)) {
      this.#downAtMs.set(object.id, this.#deps.clock.monotonicMs());
    }
    if (change.action !== 'remove' && previous !== undefined && !affectsTasks(previous, object)) {
      return;
    }
    if (change.action !== 'remove' && isDown(object)) {
      wentDown.push(object.id);
    } else {
      for (const id of this.#eviction.recovered(object.id, nowMs, total)) this.#dirtyByNode(id);
    }
    this.#dirtyByNode(object.id);
    // The tasks of an unreachable node can have waited for this node as their destination.
    for (const { id } of outwardOnlyNodes(this.#deps.store)) this.#dirtyByNode(id);
    for (const id of this.#globals) this.#dirtySlot(id, object.id);
  }

  #onCluster({ object, previous }: Extract<Change, { table: 'cluster' }>): void {
    if (object.spec?.taskHistoryLimit === previous?.spec?.taskHistoryLimit) return;
    for (const service of this.#deps.store.all('service')) this.#dirtyService(service.id);
  }

  #onClaim({ action, object, previous }: Extract<Change, { table: 'claim' }>): void {
    if (action === 'update' && object.state === previous?.state) return;
    this.#dirtyByNode(object.nodeId);
    for (const id of this.#globals) this.#dirtySlot(id, object.nodeId);
  }

  #onVolume({ object, previous }: Extract<Change, { table: 'volume' }>): void {
    if (object.spec?.availability === previous?.spec?.availability) return;
    for (const { nodeId } of this.#deps.store.byKey('claim', 'volume', object.id)) {
      this.#dirtyByNode(nodeId);
    }
  }

  #onLocation({ object, previous, action }: Extract<Change, { table: 'location' }>): void {
    const isSame =
      object.nodeId === previous?.nodeId &&
      object.move?.phase === previous.move?.phase &&
      object.copyId === previous.copyId &&
      sameValue(object.bindings, previous.bindings);
    if ((isSame && action !== 'remove') || !isCurrentCopy(object)) return;
    for (const { service, slot } of [...object.bindings, ...(previous?.bindings ?? [])]) {
      const id = slot > 0 ? this.#deps.store.byName('service', service)?.id : undefined;
      if (id !== undefined) this.#dirtySlot(id, slot);
    }
    for (const { service, slot } of setOfLocation(this.#deps.store, object).members) {
      this.#dirtySlot(service.id, slot);
    }
  }

  #dirtyByNode(nodeId: string): void {
    for (const task of this.#deps.store.tasksOfNode(nodeId)) {
      this.#dirtySlot(task.serviceId, slotIdOf(task));
    }
  }

  #dirtyService(serviceId: string): void {
    this.#work.delete(serviceId);
    this.#dirty.add(serviceId);
  }

  #dirtySlot(serviceId: string, slot: SlotId): void {
    this.#work.get(serviceId)?.slotChanged(slot);
    this.#dirty.add(serviceId);
  }

  /** Reports whether a task can be the replacement of a task that is still running, which a steady service has none of. */
  #mayBeReplacement({ serviceId, jobIteration, slot }: Task): boolean {
    return slot > 0 && jobIteration === undefined && !this.#work.has(serviceId);
  }

  /** Reports whether the node was changed or removed after the given version of the task was written. */
  #hasChangedSince(nodeId: string, task: Task): boolean {
    const version = this.#deps.store.get('node', nodeId)?.meta?.version;
    return version === undefined || version > (task.meta?.version ?? 0);
  }

  // ---- Task lifetimes: record when the tasks of an updating service start and exit ----

  #follow(service: Service, nowMs: number): void {
    const mode = service.spec?.mode?.$case;
    if (mode === 'global' || mode === 'globalJob') this.#globals.add(service.id);
    if (!isUpdating(service)) {
      this.#lifetimes.delete(service.id);
      return;
    }
    if (this.#lifetimes.has(service.id)) return;
    this.#lifetimes.set(service.id, new Map());
    for (const task of this.#deps.store.tasksOfService(service.id)) {
      // The task is already running, so take the start time from its status, which uses its node's clock.
      if (stateOf(task) === TaskState.RUNNING) {
        this.#recordLifetime(task, Math.min(nowMs, this.#steps.adjust(task.status?.atMs ?? nowMs)));
      }
    }
  }

  #recordLifetime(task: Task, atMs: number): void {
    const lifetimes = this.#lifetimes.get(task.serviceId);
    if (lifetimes === undefined) return;
    const lifetime = lifetimes.get(task.id) ?? {};
    if (stateOf(task) === TaskState.RUNNING)
      lifetimes.set(task.id, { ...lifetime, runningSinceMs: atMs });
    else if (isTerminal(stateOf(task))) lifetimes.set(task.id, { ...lifetime, endedAtMs: atMs });
  }

  /** Passes the lifetime of a task that has restarted to the record of its earlier run. */
  #recordExit({ id, serviceId }: Task, taskId: string, endedAtMs: number): void {
    const lifetimes = this.#lifetimes.get(serviceId);
    lifetimes?.set(id, { ...lifetimes.get(taskId), endedAtMs });
    lifetimes?.delete(taskId);
  }

  #lifetimeOf(taskId: string): TaskLifetime | undefined {
    const task = this.#deps.store.get('task', taskId);
    return task === undefined ? undefined : this.#lifetimes.get(task.serviceId)?.get(taskId);
  }
}

function changedAtMs(node: Node): number {
  return node.meta?.updatedAtMs ?? 0;
}

/** Reports whether a node update can affect tasks. Heartbeats and routine reports do not. */
function affectsTasks(before: Node, after: Node): boolean {
  return (
    before.spec !== after.spec ||
    before.maintenance?.phase !== after.maintenance?.phase ||
    !sameValue(before.maintenance?.pinnedServiceIds, after.maintenance?.pinnedServiceIds) ||
    before.status?.state !== after.status?.state ||
    before.status?.address !== after.status?.address ||
    !sameValue(before.description, after.description) ||
    before.certificateRole !== after.certificateRole
  );
}

import { type Node, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { errorFields } from '../../../shared/reasons/write.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
  type Unit,
} from '../../model/loop/loop.ts';
import { TaskScan } from '../../model/loop/task-scan.ts';
import { recordAssignment } from '../../model/volumes/locations/assignment.ts';
import { CopyDraft } from '../../model/volumes/locations/records.ts';
import { dataSlotOf, slotData } from '../../model/volumes/locations/slot-volumes.ts';
import { taskStatusAction, updateAction } from '../../store/tables.ts';
import type { ChangeBatch } from '../../store/types.ts';
import type { Account, AccountSource } from './account.ts';
import { type VolumeAssignment, withClaims } from './claim-actions.ts';
import { groupOf } from './group.ts';
import { isPending, Mirror } from './mirror.ts';
import { StoreOccupancy } from './occupancy.ts';
import { inPlacementOrder } from './order.ts';
import { type Decision, type Group, Planner } from './plan.ts';
import { type Expected, preempt, type Victim, victimsOfOverbooking } from './preempt.ts';
import { Queue, queueKey, type WaitingGroup } from './queue.ts';
import type { Refusal } from './refusal.ts';
import { Reservations } from './reservations.ts';
import { settledTasksOf } from './room.ts';
import { isOverbooked } from './shortfall.ts';
import { UpcomingTasks } from './upcoming.ts';
import { Vacancies } from './vacancies.ts';

/** Maximum number of tasks to evaluate, and of status updates, per round. The limit keeps the event loop responsive. */
const BATCH_SIZE = 5000;
/** A round takes no further group after this many placements, because applying them costs more than choosing them. */
const ROUND_PLACEMENTS = 500;
/** A round takes no further group after this many node evaluations, which take about 25 ms. */
const ROUND_EVALUATIONS = 50_000;
/** The cost of preparing a group and its filters, in node evaluations. */
const GROUP_EVALUATIONS = 25;
/** Maximum number of node evaluations per round for preemption. */
const MAX_EVALUATIONS = 100_000;
/** Minimum interval between retries of unschedulable tasks, however often capacity changes. */
const RETRY_MS = 50;
/** Minimum interval between changes of a task's pending reason. */
const STATUS_REFRESH_MS = 1000;
const RECHECK_PRESENCE_MS = 1_000;
const FORGET_FAILURES_MS = 60_000;
/** Maximum number of tasks that one round assigns together with the records of their copies. */
const ROUND_COPIES = 50;

/** `group` is set if the task has data or a placement group. */
type Assignment = Extract<Decision, { kind: 'assign' }> & Readonly<{ group: Group | undefined }>;
/** Assignments that one transaction writes. */
type Batch = [Assignment, ...Assignment[]];

export type SchedulerDeps = LeaderDeps & Readonly<{ account?: Account }>;

/** Runs the scheduler on the leader until `signal` aborts. */
export async function runScheduler(deps: SchedulerDeps, signal: AbortSignal): Promise<void> {
  const scheduler = new Scheduler(deps);
  deps.account?.attach(scheduler);
  try {
    await runLeaderLoop(deps, scheduler, signal);
  } finally {
    deps.account?.detach(scheduler);
  }
}

class Scheduler implements LoopBody, AccountSource {
  readonly name = 'scheduler';
  readonly #deps: LeaderDeps;
  readonly #mirror: Mirror = new Mirror({ onNodeChange: (id) => this.#planner.nodeChanged(id) });
  readonly #planner: Planner;
  readonly #queue = new Queue();
  readonly #vacancies = new Vacancies();
  /** The tasks that existed when this manager became the leader. Nothing is placed until all of them are loaded. */
  #scan: TaskScan | undefined;
  #capacityMayHaveGrown = false;
  #retriedAtMs = Number.NEGATIVE_INFINITY;
  #prunedAtMs = 0;
  /** Time at which to retry the rate-limited updates of pending reasons, and the preemptions that wait for a late node. */
  #refreshAtMs: number | undefined;
  /** Nodes that have fewer resources than their tasks reserve. */
  readonly #overbooked = new Set<string>();
  /** Pending tasks that wait for other tasks to terminate, by task id. */
  readonly #expected = new Map<string, Expected>();

  constructor(deps: LeaderDeps) {
    this.#deps = deps;
    this.#planner = new Planner(this.#mirror, (id) => deps.store.tasksOfService(id));
  }

  start(): void {
    this.#mirror.loadWithoutTasks(this.#deps.store);
    this.#scan = new TaskScan(this.#deps.store);
  }

  get mirror(): Mirror | undefined {
    return this.#scan === undefined ? this.#mirror : undefined;
  }

  simulate<T>(run: (planner: Planner, nowMs: number) => T): T {
    try {
      for (const task of this.#vacancies.current(this.#deps.clock.monotonicMs()))
        this.#planner.reserve(task.nodeId, task);
      return run(this.#planner, this.#deps.clock.now());
    } finally {
      this.#planner.endRound();
    }
  }

  /** Loads the next slice of tasks, if any are left. Returns whether all tasks are loaded. */
  #load(nowMs: number): boolean {
    if (this.#scan === undefined) return true;
    const { store } = this.#deps;
    const tasks = this.#scan.nextSlice();
    this.#mirror.loadTasks(tasks, nowMs);
    for (const task of tasks) {
      // If the task has changed since the scan began, `onCommit` has already handled it.
      if (isPending(task) && store.get('task', task.id) === task) this.#queue.put(task);
    }
    if (!this.#scan.isDone) return false;
    this.#scan = undefined;
    for (const node of store.all('node')) this.#trackSize(node);
    return true;
  }

  onCommit(batch: ChangeBatch): boolean {
    const nowMs = this.#deps.clock.now();
    let dirty = false;
    for (const change of batch.changes) {
      const { roomMayHaveGrown, isUp = false } = this.#mirror.apply(change, nowMs);
      if (roomMayHaveGrown || (isUp && this.#mirror.hasPriorities))
        this.#capacityMayHaveGrown = true;
      if (isUp && this.#overbooked.size > 0) dirty = true;
      if (change.table === 'node' && this.#trackSize(change.object)) dirty = true;
      if (change.table !== 'task') continue;
      this.#vacancies.apply(change, this.#deps.store, this.#deps.clock.monotonicMs());
      if (change.action !== 'remove' && isPending(change.object)) {
        // The conversion of a volume changes the mounts of a pending task.
        if (change.previous && queueKey(change.previous) !== queueKey(change.object))
          this.#queue.delete(change.previous);
        this.#queue.put(change.object);
        dirty = true;
      } else if (change.previous !== undefined && isPending(change.previous)) {
        this.#queue.delete(change.previous);
        this.#expected.delete(change.previous.id);
      }
    }
    if (this.#queue.size === 0) this.#planner.forgetRefusals();
    return dirty || (this.#capacityMayHaveGrown && this.#queue.size > 0);
  }

  decide(): Round {
    const { clock } = this.#deps;
    const nowMs = clock.now();
    if (!this.#load(nowMs)) return { units: [], wakeInMs: 0 };
    this.#forget(nowMs);
    const retryInMs = this.#retryRefused(clock.monotonicMs());
    const { taken, decisions, more } = this.#placeBatch();
    const units: Unit[] = [];
    const assigned = new Set<string>();
    const refused = new Map<WaitingGroup, Refusal>();
    const waiting = new Map<Group, Task[]>();
    const withVolumes: VolumeAssignment[] = [];
    for (const batch of batchesOf(taken.keys(), decisions)) {
      for (const { task } of batch) assigned.add(task.id);
      const actions = this.#assignments(batch, nowMs);
      const [{ task, nodeId }] = batch;
      const volumeIds = task.volumes?.attachments.map(({ volumeId }) => volumeId) ?? [];
      if (volumeIds.length === 0) units.push(actions);
      else withVolumes.push({ actions, nodeId, volumeIds });
    }
    for (const decision of decisions) {
      if (decision.kind === 'assign') continue;
      const group = taken.get(decision.group);
      if (group !== undefined) refused.set(group, decision);
      const others = waiting.get(decision.group);
      if (others === undefined) waiting.set(decision.group, [decision.task]);
      else others.push(decision.task);
    }
    // Tasks that do not fit into this transaction stay queued. Its commit changes claims, which retries them.
    if (withVolumes.length > 0) units.push(withClaims(this.#deps.store, withVolumes));
    // Preempt only in a round without placements, because the scheduler's view of the cluster does not include new
    // placements until the next round.
    if (assigned.size === 0) units.push(...this.#preempt(waiting));
    else if (waiting.size > 0 && this.#mirror.hasPriorities) this.#capacityMayHaveGrown = true;
    // A waiting task can get the room of a slot whose replacement does not come.
    const vacantUntilMs = waiting.size > 0 ? this.#vacancies.nextExpiryMs : undefined;
    if (vacantUntilMs !== undefined)
      this.#refreshAtMs = Math.min(this.#refreshAtMs ?? Infinity, vacantUntilMs);
    const allExplained = this.#explain(refused, assigned, units, nowMs);
    if (more || !allExplained) return { units, wakeInMs: 0 };
    const refreshInMs =
      this.#refreshAtMs === undefined ? Infinity : this.#refreshAtMs - clock.monotonicMs();
    const wakeInMs = Math.min(retryInMs ?? Infinity, refreshInMs);
    return { units, wakeInMs: wakeInMs === Infinity ? undefined : wakeInMs };
  }

  #assignments(batch: Batch, nowMs: number): Unit {
    const { store } = this.#deps;
    const draft = new CopyDraft(store);
    const tasks = batch.map(({ task, nodeId, group }) => {
      const service = group && store.get('service', task.serviceId);
      const set = group?.local?.set;
      const bound = service ? recordAssignment(store, draft, { service, task, nodeId, set }) : task;
      return assignment(bound, nodeId, nowMs);
    });
    return [...draft.actions, ...tasks];
  }

  /** Stops tasks on overcommitted nodes, and preempts tasks for those of higher priority. */
  #preempt(waiting: ReadonlyMap<Group, readonly Task[]>): Unit[] {
    const { store, liveness, clock } = this.#deps;
    const occupancy = new StoreOccupancy(store, this.#mirror, liveness);
    const victims = this.#victims(waiting, occupancy);
    if (occupancy.needsRecheck) this.#refreshAtMs ??= clock.monotonicMs() + RECHECK_PRESENCE_MS;
    return occupancy.stopUnits(victims);
  }

  #victims(
    waiting: ReadonlyMap<Group, readonly Task[]>,
    occupancy: StoreOccupancy,
  ): readonly Victim[] {
    const { store } = this.#deps;
    const evicted: Victim[] = [];
    for (const nodeId of this.#overbooked) {
      const node = store.get('node', nodeId);
      if (node === undefined || !isOverbooked(node, this.#mirror.usage(nodeId))) {
        this.#overbooked.delete(nodeId);
        continue;
      }
      for (const victim of victimsOfOverbooking(this.#mirror, occupancy, node)) {
        occupancy.stopped(victim);
        evicted.push({ victim, reason: { code: 'node-overbooked' } });
      }
    }
    // If tasks were stopped above, wait for that write so that preemption sees the freed capacity.
    if (evicted.length > 0 || waiting.size === 0 || !this.#mirror.hasPriorities) return evicted;
    const groups = [...waiting].map(([group, tasks]) => ({ ...group, tasks }));
    const { victims, expected } = preempt(this.#mirror, occupancy, groups, MAX_EVALUATIONS);
    for (const { id } of groups.flatMap(({ tasks }) => tasks)) this.#expected.delete(id);
    for (const one of expected) this.#expected.set(one.task.id, one);
    for (const { victim } of victims) occupancy.stopped(victim);
    return victims;
  }

  /** Records and returns whether the node is overcommitted. */
  #trackSize(node: Node): boolean {
    const isTooSmall = isOverbooked(node, this.#mirror.usage(node.id));
    if (isTooSmall) this.#overbooked.add(node.id);
    return isTooSmall;
  }

  failed(): void {
    this.#queue.refresh();
  }

  /**
   * Requeues unschedulable groups if they may now fit. If the retry is rate-limited, returns the delay until it is due.
   */
  #retryRefused(monotonicMs: number): number | undefined {
    if (this.#refreshAtMs !== undefined && monotonicMs >= this.#refreshAtMs) {
      this.#refreshAtMs = undefined;
      this.#capacityMayHaveGrown = true;
    }
    if (this.#queue.size === 0) this.#capacityMayHaveGrown = false;
    if (!this.#capacityMayHaveGrown) return undefined;
    const waitMs = this.#retriedAtMs + RETRY_MS - monotonicMs;
    if (waitMs > 0) return waitMs;
    this.#retriedAtMs = monotonicMs;
    this.#capacityMayHaveGrown = false;
    this.#queue.refresh();
    return undefined;
  }

  /** Returns a group. The autoscaler's tasks are ranked by the same room that it has checked before it added them. */
  #groupOf(tasks: readonly [Task, ...Task[]]): Group {
    const { store, clock } = this.#deps;
    const group = groupOf(store, this.#mirror, tasks);
    if (!group.isElastic) return group;
    const settledTasks = settledTasksOf(store, this.#mirror.sizes, group.serviceId, clock.now());
    return { ...group, settledTasks };
  }

  #dataNamesOf(task: Task): string[] {
    const service = this.#deps.store.get('service', task.serviceId);
    return service ? slotData(service, task.spec, dataSlotOf(task)).map(({ name }) => name) : [];
  }

  /** Places queued groups until the round has reached one of its limits. `more` is true if groups are left. */
  #placeBatch(): { taken: Map<Group, WaitingGroup>; decisions: Decision[]; more: boolean } {
    const [mirror, planner] = [this.#mirror, this.#planner];
    const taken = new Map<Group, WaitingGroup>();
    const decisions: Decision[] = [];
    const vacated = this.#vacancies.current(this.#deps.clock.monotonicMs());
    const reservations = new Reservations(planner, this.#expected.values(), vacated, (id) =>
      mirror.priorityOf(id),
    );
    const upcoming = new UpcomingTasks(this.#deps.store, mirror, planner);
    const evaluationsBefore = planner.evaluations;
    const assignedSets = new Map<string, string>();
    let bindings = 0;
    let placements = 0;
    let more = false;
    try {
      for (const waiting of inPlacementOrder(this.#queue.fresh(), mirror)) {
        const left = BATCH_SIZE - decisions.length;
        const work = planner.evaluations - evaluationsBefore + taken.size * GROUP_EVALUATIONS;
        if (left === 0 || placements >= ROUND_PLACEMENTS || work >= ROUND_EVALUATIONS) {
          return { taken, decisions, more: true };
        }
        const [first, ...others] = [...waiting.tasks.values()].sort(bySlot).slice(0, left);
        if (first === undefined) continue;
        // Building a group reads its whole set, so the tasks that cannot be assigned in this round are skipped first.
        const names = this.#dataNamesOf(first);
        const isBusy = (name: string) =>
          (assignedSets.get(name) ?? first.serviceId) !== first.serviceId;
        if (names.some(isBusy) || (names.length > 0 && bindings >= ROUND_COPIES)) {
          more = true;
          continue;
        }
        const whole = this.#groupOf([first, ...others]);
        const keys = setKeys(whole);
        const owner = ownerOf(whole);
        const group = keys.length > 0 && others.length > 0 ? { ...whole, tasks: [first] } : whole;
        const isTaken = (key: string) => (assignedSets.get(key) ?? owner) !== owner;
        if (keys.some(isTaken) || (keys.length > 0 && bindings >= ROUND_COPIES)) {
          more = true;
          continue;
        }
        taken.set(group, waiting);
        for (const decision of upcoming.place(group, (one) => reservations.place(one))) {
          decisions.push(decision);
          if (decision.kind !== 'assign') continue;
          placements += 1;
          bindings += Number(keys.length > 0);
          for (const key of keys) assignedSets.set(key, owner);
          more ||= group !== whole;
        }
        if (whole.tasks.length < waiting.tasks.size) return { taken, decisions, more: true };
      }
      return { taken, decisions, more };
    } finally {
      planner.endRound();
    }
  }

  /**
   * Writes the pending reason to each task of the unschedulable groups, unless the reason is unchanged. The tasks of a
   * group are equivalent, so the reason also applies to the tasks that this round did not evaluate. Returns false if
   * there were too many tasks for one round, in which case the remaining groups stay queued for another attempt.
   */
  #explain(
    refused: ReadonlyMap<WaitingGroup, Refusal>,
    assigned: ReadonlySet<string>,
    units: Unit[],
    nowMs: number,
  ): boolean {
    const monotonicMs = this.#deps.clock.monotonicMs();
    let left = BATCH_SIZE;
    for (const [group, { reason, err, message }] of refused) {
      const fields = { ...errorFields(reason), message };
      const canRefreshStatus = monotonicMs - group.wordedAtMs >= STATUS_REFRESH_MS;
      for (const task of group.tasks.values()) {
        const { status } = task;
        if (status === undefined || assigned.has(task.id)) continue;
        if (status.err === err && status.message === message) continue;
        if (status.err !== '') {
          if (!canRefreshStatus) {
            this.#refreshAtMs ??= group.wordedAtMs + STATUS_REFRESH_MS;
            continue;
          }
          group.wordedAtMs = monotonicMs;
        }
        if (left === 0) return false;
        left -= 1;
        const atMs = Math.max(nowMs, status.atMs);
        units.push([taskStatusAction(task.id, { ...status, atMs, ...fields })]);
      }
      this.#queue.refused(group);
    }
    return true;
  }

  #forget(nowMs: number): void {
    if (Math.abs(nowMs - this.#prunedAtMs) < FORGET_FAILURES_MS) return;
    this.#prunedAtMs = nowMs;
    this.#mirror.forgetFailures(nowMs);
  }
}

/** Returns one batch for each assigned task. Tasks that can write the same records of copies are in one batch. */
function batchesOf(groups: Iterable<Group>, decisions: readonly Decision[]): Batch[] {
  const groupOfTask = new Map<string, Group>();
  for (const group of groups)
    if (group.local || group.data) for (const { id } of group.tasks) groupOfTask.set(id, group);
  const batches = new Map<string, Batch>();
  for (const decision of decisions) {
    if (decision.kind !== 'assign') continue;
    const group = groupOfTask.get(decision.task.id);
    const key = group ? ownerOf(group) : decision.task.id;
    const batch = batches.get(key);
    if (batch === undefined) batches.set(key, [{ ...decision, group }]);
    else batch.push({ ...decision, group });
  }
  return [...batches.values()];
}

/**
 * Returns a key that is equal for the groups whose assignments can share records in one round. These are the replicas of a
 * service that choose their nodes independently. Any other assignment can decide where the next task of its set runs.
 */
function ownerOf({ serviceId, tasks, data = [], local, storage }: Group): string {
  const isIndependent =
    storage === undefined &&
    data.every(({ sharing, isOfSlot }) => sharing !== 'one' || isOfSlot) &&
    (local?.set.members ?? []).every(({ service }) => service.id === serviceId);
  return isIndependent && data.length > 0 && !tasks.some(isPreStart)
    ? serviceId
    : (tasks[0]?.id ?? '');
}

/** Returns the slots and the names of the data that an assignment of the group affects. */
function setKeys({ local, data = [] }: Group): string[] {
  return (local?.set.members ?? [])
    .flatMap(({ service, slot, volumes }) => [`${service.id}/${slot}`, ...volumes])
    .concat(data.map(({ name }) => name));
}

function assignment(task: Task, nodeId: string, nowMs: number): StoreAction {
  return updateAction('task', {
    ...task,
    nodeId,
    status: {
      ...(task.status ?? { container: undefined, ports: [], healthy: false }),
      atMs: Math.max(nowMs, task.status?.atMs ?? 0),
      state: TaskState.ASSIGNED,
      message: 'scheduler assigned task to node',
      err: '',
      reason: undefined,
    },
  });
}

/** A total order, which makes plans deterministic. */
function bySlot(a: Task, b: Task): number {
  return a.slot - b.slot || (a.id < b.id ? -1 : 1);
}

import { isFuture } from '../../../shared/clock-steps.ts';
import {
  type Service,
  type Task,
  TaskState,
  type UpdateStatus,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { readinessWaitOf } from '../../../shared/model/replica/diagnosis.ts';
import {
  awaitsResponse,
  isHeldUnready,
  isUnresponsive,
} from '../../../shared/model/service/readiness.ts';
import { canaryRulesOf } from '../../../shared/model/service/rollout-labels.ts';
import { slotName } from '../../../shared/model/service/task-name.ts';
import { listensOnNoRoute, serves } from '../../../shared/model/serving/serving.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import { quotedError, taskReason, updateReason } from '../../../shared/reasons/read.ts';
import { messageFields } from '../../../shared/reasons/write.ts';
import { analysisStatus, awaitingStatus, pendingCanaryOf } from '../../model/services/canary.ts';
import {
  hasFinished,
  isUpdating,
  type UpdatePolicy,
  updatePolicyOf,
} from '../../model/services/service-policy.ts';
import { CAUSES } from '../../safety/causes.ts';
import { permittedSpec } from '../../safety/start.ts';
import { hasLostImage } from '../../safety/working-version.ts';
import { type ClusterContext, isDirty, type ServiceContext } from './context.ts';
import { diskPressureCheck } from './disk-pressure.ts';
import { type Entry, isRunning, isServing, type ServiceDraft, type Slot } from './draft.ts';
import { evictionReasonOf } from './eviction-reason.ts';
import { awaitingLostNodes, fallbackOf } from './fallback.ts';
import { finishSlot, hasRoutes, readyTimeoutMs, unreadyUntilMs } from './handover.ts';
import { isRestartable, withVersionOf } from './in-place.ts';
import {
  awaitsListener,
  isBlockedByOldTask,
  isNeededForRoutes,
  startsFirst,
  stopBlockingTasks,
} from './order.ts';
import { mayStillRun } from './partition.ts';
import { budgetOf, permitStop, RECHECK_RULES_MS, type SlotPermit } from './permit.ts';
import { exitedOnItsOwn, isPaused } from './restart.ts';
import { isOccupied } from './scale.ts';
import {
  awaitsNextImage,
  blockedMoveOf,
  canPrepareBeside,
  reviewDownloads,
  slowDownload,
} from './successor.ts';
import { createdAtMs, newTask, startDueMs } from './tasks.ts';
import { slotsToStartTogether } from './together.ts';
import { canOverlap } from './volumes.ts';

/** Startup time added to the monitor period if this leader did not observe when a failed task started. */
const START_ALLOWANCE_MS = 30_000;
/** Minimum interval between changes to the update's status message. */
const STATUS_INTERVAL_MS = 1000;
const ANALYSIS_SKIPPED = 'canary analysis skipped because no task of the old version was left';

/**
 * Performs one step of a rolling update. Progress is derived from the tasks in the store (their versions, creation
 * times and exit states), so any leader can continue it. At most `parallelism` slots are in transition at a time, each
 * until its new task has run long enough (see `proves`), unless `together.ts` applies. Slots without a running
 * task are updated first.
 */
export function stepUpdate(draft: ServiceDraft, service: Service, context: ServiceContext): void {
  const slots = [...draft.slots.values()].filter(isOccupied);
  for (const slot of slots) {
    finishSlot(draft, slot, context);
    reviewDownloads(draft, service, slot, context);
  }
  if (isPaused(service)) return;
  // The task of a global service that a drain has yet to stop cannot be replaced on its node.
  const isDrained = ({ wanted }: Slot) =>
    draft.isGlobal &&
    wanted.some(({ task }) => evictionReasonOf(context, service, task) === 'drained');
  const dirty = slots.filter((slot) => isDirtySlot(slot, context) && !isDrained(slot));
  const active = isUpdating(service);
  if (!active && dirty.length === 0) return;

  const rollback = service.updateStatus?.state === 'rollback_started';
  const policy = updatePolicyOf(service, rollback);
  const status = active ? service.updateStatus : undefined;
  // The tasks of this update are recognized by their creation time, so the start must not be in the future.
  const startedAtMs = Math.min(status?.startedAtMs || context.nowMs, context.nowMs);
  const progress = measure(draft, slots, service, { policy, startedAtMs }, context);
  const updated = progress.updatedSlots + dirty.length;
  if (progress.failed.length > policy.maxFailureRatio * Math.max(1, updated)) {
    if (fail(draft, service, policy, progress.failed[0], context)) return;
  }
  // An update that tolerates these failures would create the slot's new task again and again without any delay, or
  // would give every slot a version that no node can start.
  const final = progress.failed.find(
    ({ task }) => hasLeftOldTask(dirty, task) || hasLostImage(context.cluster.view, service),
  );
  if (final !== undefined) {
    const failureAction = policy.failureAction === 'rollback' ? 'rollback' : 'pause';
    fail(draft, service, { ...policy, failureAction }, final, context);
    return;
  }
  const busy = progress.inFlight + progress.unready;
  if (policy.order !== 'start-first') stopBlockingTasks(draft, slots, service, busy, context);
  const count = Math.min(dirty.length, budgetOf(draft, service, context).openings('update', busy));
  const isHeld = policy.canary > 0 && dirty.length > 0;
  const canaries = isHeld
    ? canaryCount(service, policy, slots.length) -
      countNew(slots, service) +
      progress.skipped.length
    : count;
  if (canaries <= 0 && isHeld && isQuiet(progress, context)) {
    hold(draft, service, startedAtMs, slots.length - dirty.length, slots.length);
    return;
  }
  const maxCanaries = Math.max(0, Math.min(count, canaries));
  const blocker = diskPressureCheck(service, context);
  const candidates = dirty.filter((slot) => blocker(slot) === undefined).sort(brokenFirst);
  const together = candidates.some((slot) => restartableIn(slot, service, context))
    ? []
    : slotsToStartTogether(service, slots, candidates, context);
  const picked = together.length > 0 ? together : candidates.slice(0, maxCanaries);
  const permits = picked.map((slot) => updateSlot(draft, service, slot, policy, context));
  // Waiting for a new task to become ready is the normal course of an update.
  const refusal =
    progress.startingUntilMs > context.nowMs
      ? undefined
      : permits.find(({ refusal }) => refusal)?.refusal;

  const waitingFor = [...progress.waitingFor, ...progress.skipped];
  const done =
    dirty.length === 0 &&
    waitingFor.length === 0 &&
    progress.inFlight === 0 &&
    progress.loading.length === 0;
  // A canary update pauses only after its tasks have survived the monitor period.
  if (isHeld && picked.length === 0 && progress.watchedUntilMs > context.nowMs)
    draft.wakeAt(progress.watchedUntilMs);
  if (done && progress.watchedUntilMs <= context.nowMs) {
    const updateStatus = completedStatus(service, startedAtMs, context.nowMs);
    draft.service = { ...service, updateStatus };
    return;
  }
  if (done) draft.wakeAt(progress.watchedUntilMs);
  const stuck = waitingFor.find((task) => task.status?.err);
  const obstacle: Reason | undefined =
    stuck === undefined
      ? (dirty.map(blocker).find(Boolean) ??
        (refusal && { code: 'stop-refused', cause: refusal }) ??
        slowDownload(draft, slots, context) ??
        readinessObstacle([...waitingFor, ...progress.loading]))
      : { code: 'task-delayed', task: slotName(stuck), cause: quotedError(stuck.status) };
  // An explicit start-first never accepts fewer tasks, so only the operator can choose the other order.
  const needsOverlap =
    stuck !== undefined &&
    policy.order === 'start-first' &&
    isBlockedByOldTask(slots, service, context);
  const reported: Reason | undefined =
    obstacle && needsOverlap ? { code: 'no-room-to-overlap', cause: obstacle } : obstacle;
  reportProgress(draft, service, reported, startedAtMs, context);
}

/** Returns what the first of these new tasks has to do in order to be ready, if its agent has reported that. */
function readinessObstacle(tasks: readonly Task[]): Reason | undefined {
  for (const task of tasks) {
    const cause = readinessWaitOf(taskReason(task.status));
    if (cause !== undefined) return { code: 'task-delayed', task: slotName(task), cause };
  }
  return undefined;
}

/** Reports whether a new task has failed and is not restarted, so that its slot keeps the old task. */
function hasLeftOldTask(dirty: readonly Slot[], task: Task): boolean {
  return dirty.some(({ newest }) => newest?.task.id === task.id);
}

/** Counts the slots that have a task of the current spec version. */
function countNew(slots: readonly Slot[], { specVersion }: Service): number {
  return slots.filter(({ wanted }) => wanted.some(({ task }) => task.specVersion === specVersion))
    .length;
}

function isQuiet(progress: Progress, { nowMs }: ServiceContext): boolean {
  const { waitingFor, inFlight, unready, watchedUntilMs } = progress;
  return waitingFor.length === 0 && inFlight === 0 && unready === 0 && watchedUntilMs <= nowMs;
}

/** Holds the update after the canary tasks have succeeded, for the canary analysis or else for the operator. */
function hold(
  draft: ServiceDraft,
  service: Service,
  startedAtMs: number,
  updated: number,
  all: number,
): void {
  const analysis = canaryRulesOf(service.spec?.labels ?? {})?.analysis;
  const updateStatus =
    analysis === undefined
      ? awaitingStatus(service, startedAtMs, `${updated} of ${all} tasks are updated`)
      : analysisStatus(startedAtMs, analysis.periodMs);
  draft.service = { ...service, updateStatus };
}

/** Returns the number of canary tasks. A canary that shares HTTP traffic leaves one task of the old version. */
function canaryCount(service: Service, policy: UpdatePolicy, slots: number): number {
  if (pendingCanaryOf(service) === undefined) return policy.canary;
  return Math.min(policy.canary, Math.max(1, slots - 1));
}

/** Returns the status of a finished update or rollback. */
function completedStatus(service: Service, startedAtMs: number, nowMs: number): UpdateStatus {
  const { state: before, canaryResult: known } = service.updateStatus ?? {};
  const isSkipped = pendingCanaryOf(service)?.analysis !== undefined;
  const canaryResult = isSkipped ? ANALYSIS_SKIPPED : known;
  const isRollback = before === 'rollback_started';
  const state = isRollback ? 'rollback_completed' : 'completed';
  return {
    state,
    startedAtMs,
    completedAtMs: nowMs,
    ...messageFields({ code: 'update-completed', isRollback, canaryResult }),
    ...(canaryResult && { canaryResult }),
  };
}

/** Reports whether the slot has no up-to-date task, either running or starting. */
export function isDirtySlot(slot: Slot, context: ServiceContext): boolean {
  const { wanted, newest } = slot;
  if (wanted.length > 0) return wanted.every((entry) => isDirty(context, entry.task));
  return newest !== undefined && isDirty(context, newest.task);
}

/** A failed task. `lateMs` is set if the task missed the update deadline instead of exiting. */
type Failure = Readonly<{ task: Task; lateMs?: number }>;

type Progress = {
  /** Number of slots in which this update has created a task. */
  updatedSlots: number;
  inFlight: number;
  /** Number of additional slots whose new task is running but not yet accepting connections. */
  unready: number;
  /** Until when a running new task is still expected to become ready. */
  startingUntilMs: number;
  /** New tasks that are not running yet. */
  waitingFor: Task[];
  /** Running new tasks whose agents wait for their first response. */
  loading: Task[];
  /** New tasks that wait for a lost node. They delay no other slot, because the operator has allowed downtime. */
  skipped: Task[];
  /** The first failed task of each slot. */
  failed: Failure[];
  /** When the monitor period of all running new tasks ends. */
  watchedUntilMs: number;
};

/** A running new task whose slot has had no failure. */
type Started = Readonly<{ sinceMs: number; unreadyUntilMs: number; isReady: boolean }>;

function measure(
  draft: ServiceDraft,
  slots: readonly Slot[],
  service: Service,
  { policy, startedAtMs }: { policy: UpdatePolicy; startedAtMs: number },
  context: ServiceContext,
): Progress {
  const { nowMs, cluster } = context;
  const progress: Progress = {
    updatedSlots: 0,
    inFlight: 0,
    unready: 0,
    startingUntilMs: 0,
    waitingFor: [],
    loading: [],
    skipped: [],
    failed: [],
    watchedUntilMs: nowMs,
  };
  const holdsUntil = (untilMs: number) => {
    if (untilMs <= nowMs) return;
    progress.inFlight += 1;
    draft.wakeAt(untilMs);
  };
  const watch = (sinceMs: number) => {
    progress.watchedUntilMs = Math.max(progress.watchedUntilMs, sinceMs + policy.monitorMs);
  };
  const up: Started[] = [];
  const routed = hasRoutes(draft) ? slots.flatMap(({ wanted }) => wanted) : [];
  const old = routed.filter(({ task }) => isDirty(context, task));
  const lost = awaitingLostNodes(service, slots, context);
  for (const slot of slots) {
    const created = slot.entries.filter(({ task }) => isCreatedBy(service, startedAtMs, task));
    if (created.length > 0) progress.updatedSlots += 1;
    const failed = created.findLast(({ task }) => failedEarly(task, policy, context));
    if (failed !== undefined) progress.failed.push({ task: failed.task });
    const current = slot.wanted.find(({ task }) => !isDirty(context, task));
    if (current === undefined) continue;
    if (lost.has(current.task) && CAUSES.update.isExempt(cluster.view, service, current.task)) {
      progress.skipped.push(current.task);
      continue;
    }
    // A release can allow downtime without changing the service, which starts no reconciliation.
    if (lost.has(current.task) && slots.some((other) => isDirtySlot(other, context)))
      draft.wakeAt(nowMs + RECHECK_RULES_MS);
    const runningSinceMs = cluster.lifetime(current.task.id)?.runningSinceMs;
    const isOverdue =
      isHeldUnready(current.task) && unreadyUntilMs(draft, current, context) <= nowMs;
    // A task that cannot serve the clients of the old tasks yet counts as starting, however long that takes.
    if (
      isRunning(current) &&
      !isOverdue &&
      !awaitsListener(service, slot, current.task, context) &&
      !old.some(({ task }) => isNeededForRoutes(task, current.task, context))
    ) {
      if (runningSinceMs === undefined) continue;
      if (failed === undefined) {
        if (!isServing(current))
          progress.startingUntilMs = Math.max(
            progress.startingUntilMs,
            runningSinceMs + readyTimeoutMs(current.task),
          );
        const untilMs = unreadyUntilMs(draft, current, context);
        up.push({
          sinceMs: runningSinceMs,
          unreadyUntilMs: untilMs,
          isReady: serves(current.task),
        });
        if (awaitsResponse(current.task) && untilMs > nowMs) progress.loading.push(current.task);
      } else {
        holdsUntil(runningSinceMs + policy.delayMs);
        watch(runningSinceMs);
      }
    } else if (failed !== undefined) {
      // The slot's new task has failed. The task keeps being restarted, but does not block an update that tolerates the
      // failure.
      const endedAtMs =
        cluster.lifetime(failed.task.id)?.endedAtMs ??
        cluster.adjust(failed.task.status?.atMs ?? 0);
      holdsUntil(Math.min(endedAtMs, nowMs) + policy.delayMs);
    } else {
      const { deadlineMs } = policy;
      // A new leader restarts the deadline, because its clock can be ahead of the one that recorded these times.
      const sinceMs = Math.max(
        dueMs(current.task, cluster),
        cluster.adjust(startedAtMs),
        cluster.leadingSinceMs,
      );
      const deadlineAtMs = deadlineMs === undefined ? undefined : sinceMs + deadlineMs;
      if (deadlineMs !== undefined && deadlineAtMs !== undefined && deadlineAtMs <= nowMs) {
        // Count the task as failed, so that an update that tolerates failures can continue.
        progress.failed.push({ task: current.task, lateMs: deadlineMs });
        continue;
      }
      if (deadlineAtMs !== undefined) draft.wakeAt(deadlineAtMs);
      progress.inFlight += 1;
      progress.waitingFor.push(current.task);
    }
  }
  const isProven = progress.failed.length === 0 && up.some((one) => proves(one, policy, nowMs));
  const { delayMs, monitorMs, failureAction, monitored } = policy;
  const pauseMs = isProven || failureAction === 'continue' ? delayMs : Math.max(delayMs, monitorMs);
  for (const { sinceMs, unreadyUntilMs: untilMs, isReady } of up) {
    if (monitored === 'each' || !isProven || !isReady) watch(sinceMs);
    if (!isProven && sinceMs + monitorMs > nowMs) draft.wakeAt(sinceMs + monitorMs);
    if (sinceMs + pauseMs > nowMs || untilMs <= nowMs) holdsUntil(sinceMs + pauseMs);
    else {
      progress.unready += 1;
      draft.wakeAt(untilMs);
    }
  }
  return progress;
}

/**
 * Reports whether a task shows that its version works. Until one does, each slot waits for the monitor period, or a broken
 * version could reach every slot before its first failure. Monitoring each task in turn would make an update of 20 tasks
 * take minutes.
 */
function proves({ sinceMs, isReady }: Started, policy: UpdatePolicy, nowMs: number): boolean {
  return sinceMs + policy.monitorMs <= nowMs || (policy.monitored === 'none' && isReady);
}

function isCreatedBy(service: Service, startedAtMs: number, task: Task): boolean {
  const atMs = task.meta?.createdAtMs ?? startedAtMs;
  return task.specVersion === service.specVersion && atMs >= startedAtMs;
}

/** Reports whether the task exited on its own before or during its monitor period, without having finished. */
function failedEarly(
  task: Task,
  { monitorMs }: UpdatePolicy,
  { cluster }: ServiceContext,
): boolean {
  if (!exitedOnItsOwn(task) || hasFinished(task)) return false;
  const lifetime = cluster.lifetime(task.id);
  // The monitor period of a task that never received requests has not begun.
  const neverRan = lifetime !== undefined && lifetime.runningSinceMs === undefined;
  if (neverRan || isUnresponsive(task)) return true;
  if (routesOfTask(task).length > 0 && listensOnNoRoute(task)) return true;
  if (lifetime?.runningSinceMs !== undefined && lifetime.endedAtMs !== undefined) {
    return lifetime.endedAtMs - lifetime.runningSinceMs <= monitorMs;
  }
  // The status has the time of the task's node, whose clock can be ahead.
  const endedAtMs = Math.min(
    cluster.adjust(task.status?.atMs ?? 0),
    lifetime?.endedAtMs ?? Infinity,
  );
  return endedAtMs - dueMs(task, cluster) <= monitorMs + START_ALLOWANCE_MS;
}

function dueMs(task: Task, cluster: ClusterContext): number {
  return Math.max(createdAtMs(task, cluster), startDueMs(task, cluster));
}

function failureReason({ task, lateMs }: Failure): Reason {
  if (lateMs === undefined) return { code: 'task-failed', taskId: task.id };
  const error = task.status?.err || task.status?.message || 'not started';
  return { code: 'no-progress', seconds: lateMs / 1000, task: slotName(task), error };
}

/** Applies the rolling update's failure action. Returns false if the update continues. */
function fail(
  draft: ServiceDraft,
  service: Service,
  policy: UpdatePolicy,
  failure: Failure | undefined,
  { nowMs, cluster }: ServiceContext,
): boolean {
  if (policy.failureAction === 'continue' || failure === undefined) return false;
  const cause = failureReason(failure);
  const rollback = service.updateStatus?.state === 'rollback_started';
  const startedAtMs = service.updateStatus?.startedAtMs || nowMs;
  if (policy.failureAction === 'rollback' && service.previousSpec !== undefined) {
    const updateStatus: UpdateStatus = {
      state: 'rollback_started',
      startedAtMs: nowMs,
      completedAtMs: 0,
      ...messageFields({ code: 'update-rolled-back', cause }),
    };
    draft.service = {
      ...service,
      spec: permittedSpec(cluster.view, {
        before: service.spec,
        after: service.previousSpec,
        cause: 'automatic',
      }),
      previousSpec: undefined,
      // Give the rollback a new spec version. Tasks that still have the old spec are recognized by comparing specs.
      specVersion: service.specVersion + 1,
      updateStatus,
    };
    return true;
  }
  const state = rollback ? 'rollback_paused' : 'paused';
  // Otherwise the proxies would limit all updated tasks to the canary's share of the requests.
  const staysPromoted = service.updateStatus?.promoted && canaryRulesOf(service.spec?.labels ?? {});
  const updateStatus = {
    state,
    startedAtMs,
    completedAtMs: 0,
    ...messageFields({ code: 'update-failed', isRollback: rollback, cause }),
    ...(staysPromoted && { promoted: true }),
  };
  draft.service = { ...service, updateStatus };
  return true;
}

function updateSlot(
  draft: ServiceDraft,
  service: Service,
  slot: Slot,
  policy: UpdatePolicy,
  context: ServiceContext,
): SlotPermit {
  const { cluster } = context;
  const { wanted } = slot;
  const restarted = restartableIn(slot, service, context);
  if (restarted !== undefined) {
    const permit = permitStop(draft, slot, [restarted], 'update', context);
    if (permit.approval === undefined) return permit;
    restarted.task = withVersionOf(service, restarted.task, service.specVersion);
    draft.restart(restarted, permit.approval);
    return permit;
  }
  const overlaps = wanted.every(
    ({ task }) =>
      startsFirst(service, policy.order, task, context) &&
      canOverlap(cluster, service, task, 'update'),
  );
  // A stopping task of an earlier update can still have a writable mount.
  const awaitsStop =
    policy.order === 'automatic' &&
    slot.entries.some(
      ({ task }) =>
        mayStillRun(task, context) && !startsFirst(service, policy.order, task, context),
    );
  if (overlaps && !awaitsStop && wanted.some(isRunning)) {
    draft.create(slot, newTask(cluster, service, { slot, desiredState: TaskState.RUNNING }));
    return {};
  }
  const [only] = wanted.length === 1 ? wanted : [];
  if (only && !overlaps && canPrepareBeside(service, only, context)) {
    // `handover.ts` stops the old task once the new one is prepared.
    draft.create(slot, newTask(cluster, service, { slot, desiredState: TaskState.READY }));
    return {};
  }
  if (only && awaitsNextImage(service, only, context)) return {};
  const refusal = blockedMoveOf(service, slot, context);
  if (refusal !== undefined) {
    draft.wakeAt(context.nowMs + RECHECK_RULES_MS);
    return { refusal };
  }
  const permit = permitStop(draft, slot, wanted, 'update', context);
  if (permit.approval === undefined) return permit;
  draft.stop(wanted, permit.approval);
  // The new task stays READY and pulls its image until the old one has stopped (see `start.ts`).
  const stopping = slot.entries.some((entry) => !entry.removed && mayStillRun(entry.task, context));
  const desiredState = stopping ? TaskState.READY : TaskState.RUNNING;
  draft.create(slot, newTask(cluster, service, { slot, desiredState }));
  return permit;
}

/** Returns a slot's task if the update only has to restart it. The fallback of a task on a down node gets no container. */
function restartableIn(slot: Slot, service: Service, context: ServiceContext): Entry | undefined {
  const entry = slot.wanted.length === 1 ? slot.wanted[0] : fallbackOf(slot)?.kept;
  return entry && isRestartable(service, entry.task, context) ? entry : undefined;
}

function brokenFirst(a: Slot, b: Slot): number {
  const broken = (slot: Slot) =>
    Number(slot.wanted.some(isRunning)) + Number(slot.wanted.some(isServing));
  return broken(a) - broken(b) || a.number - b.number || (a.key < b.key ? -1 : 1);
}

/** Sets the update status to in progress, and adds what the update is waiting for, if anything. */
function reportProgress(
  draft: ServiceDraft,
  service: Service,
  obstacle: Reason | undefined,
  startedAtMs: number,
  { nowMs }: ServiceContext,
): void {
  const current = service.updateStatus;
  const rollback = current?.state === 'rollback_started';
  const canaryResult = isUpdating(service) ? current?.canaryResult : undefined;
  // A rollback keeps the reason for which it has started.
  const before = rollback ? updateReason(current) : undefined;
  const started = before?.code === 'update-waiting' ? before.progress : before;
  const progress = started ?? { code: 'update-running', canaryResult };
  const fields = messageFields(
    obstacle ? { code: 'update-waiting', progress, obstacle } : progress,
  );
  if (isUpdating(service)) {
    if (current?.message === fields.message && current.startedAtMs === startedAtMs) return;
    const writtenMs = service.meta?.updatedAtMs ?? 0;
    const dueMs = isFuture(writtenMs, nowMs) ? nowMs : writtenMs + STATUS_INTERVAL_MS;
    if (current?.startedAtMs === startedAtMs && dueMs > nowMs) {
      draft.wakeAt(dueMs);
      return;
    }
  }
  const state = rollback ? 'rollback_started' : 'updating';
  const updateStatus = {
    state,
    startedAtMs,
    completedAtMs: 0,
    ...fields,
    ...(canaryResult && { canaryResult }),
  };
  const isPromoted = isUpdating(service) && current?.promoted === true;
  draft.service = {
    ...service,
    updateStatus: isPromoted ? { ...updateStatus, promoted: true } : updateStatus,
  };
}

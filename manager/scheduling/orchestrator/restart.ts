import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { stopsAllTasks } from '../../../shared/maintenance/plan.ts';
import {
  BACKOFF_MS,
  isBetweenRuns,
  type RestartPolicy,
  restartPolicyOf,
  STABLE_MS,
} from '../../../shared/model/service/restart-policy.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import { stopFields } from '../../../shared/reasons/write.ts';
import { isDrained } from '../../model/nodes/node-state.ts';
import { isUnderAnalysis } from '../../model/services/canary.ts';
import { wasStoppedForMove } from '../../model/volumes/locations/placed.ts';
import { rebootEffect } from '../../model/volumes/reboot.ts';
import type { Exemption } from '../../safety/causes.ts';
import type { StopApproval } from '../../safety/stop.ts';
import { canBeMoved } from '../../safety/working-copy.ts';
import { hasFailedVersion } from '../../safety/working-version.ts';
import { isDirty, nodeOf, type ServiceContext } from './context.ts';
import { type Entry, isServing, observed, type ServiceDraft, type Slot, stateOf } from './draft.ts';
import { type EvictionReason, evictionReasonOf } from './eviction-reason.ts';
import { fallbackOf, isKept, removeFallback } from './fallback.ts';
import { canBeHeld, failureMoveOf, releaseHold, shutdownWaitUntilMs } from './in-place.ts';
import { awaitsHandover } from './order.ts';
import { awaitedUntilMs, isExclusive, mayStillRun } from './partition.ts';
import { evictionCause } from './permit.ts';
import { type NewTask, newTask, startDueMs, type TaskCreationContext } from './tasks.ts';
import { localTie } from './volumes.ts';

/**
 * Replaces the slot's tasks that exited or cannot stay on their node. The old task is stopped and the new one is
 * created in the same transaction. Task failures wait for the restart delay. Node failures are handled immediately,
 * except during a mass outage.
 */
export function superviseSlot(
  draft: ServiceDraft,
  service: Service,
  slot: Slot,
  context: ServiceContext,
): void {
  for (const entry of slot.wanted) {
    if (!stopsAllTasks(nodeOf(context, entry.task))) releaseHold(entry);
    const evictionReason = context.leaving(entry.task)
      ? undefined
      : evictionReasonOf(context, service, entry.task);
    if (observed(entry) === TaskState.ORPHANED) {
      moveAway(draft, service, slot, entry, 'gone', context);
    } else if (isTerminal(observed(entry))) {
      restartExited(draft, service, slot, entry, context);
    } else if (evictionReason !== undefined) {
      moveAway(draft, service, slot, entry, evictionReason, context);
    } else if (isBetweenRuns(entry.task) && fallbackOf(slot)?.kept !== entry) {
      reviewRestart(draft, service, slot, entry, context);
    }
  }
  removeFallback(draft, slot, context);
}

/** Creates a replacement for a task that the scheduler or a transfer has stopped. It stays pending until it can run. */
export function replacePreempted(
  draft: ServiceDraft,
  service: Service,
  slot: Slot,
  context: ServiceContext,
): void {
  const { cluster } = context;
  if (slot.wanted.length > 0) return;
  const newest = slot.newest?.task;
  // A transfer can have stopped a task that had outlived its failed successor.
  const outlives = ({ task }: Entry) =>
    wasStoppedForMove(task) &&
    (!isTerminal(stateOf(task)) || (task.status?.atMs ?? 0) > (newest?.status?.atMs ?? 0));
  const last = newest?.stopReason === undefined ? slot.entries.find(outlives)?.task : newest;
  if (last?.desiredState !== TaskState.SHUTDOWN || newest?.desiredState !== TaskState.SHUTDOWN)
    return;
  if (!canBeMoved(cluster.view, last)) return;
  const desiredState = mustStopFirst(slot, context) ? TaskState.READY : TaskState.RUNNING;
  draft.create(slot, newReplacement(cluster, service, last, { slot, desiredState }));
}

/** Reports whether the slot has a task that may still be running and must stop before the next one starts. */
export function mustStopFirst(slot: Slot, context: ServiceContext): boolean {
  return slot.entries.some(
    ({ removed, task }) =>
      !removed && !isWanted(task.desiredState) && isExclusive(task) && mayStillRun(task, context),
  );
}

function restartExited(
  draft: ServiceDraft,
  service: Service,
  slot: Slot,
  entry: Entry,
  context: ServiceContext,
): void {
  const { nowMs } = context;
  const { task } = entry;
  // The replacement of a task that has to move is always retried, so that it keeps its restart delay.
  const isAwaited = slot.wanted.some((other) => isServing(other) && context.leaving(other.task));
  if (hasReplacement(service, slot, entry, context) || !(isAwaited || shouldRestart(task, slot))) {
    draft.stop([entry], 'exited');
    return;
  }
  // The task failed before its start time, for example while pulling its image. Wait for that time, or such tasks would
  // be retried without any delay.
  const dueMs = startDueMs(task, context.cluster);
  if (dueMs > nowMs) {
    draft.wakeAt(dueMs);
    return;
  }
  const delayMs = restartDelayMs(task, restartPolicyOf(task), nowMs);
  draft.stop([entry], 'exited');
  replace(draft, service, slot, entry, delayMs > 0 ? nowMs + delayMs : 0, context);
}

/** Ends a task that its node would restart, if the slot no longer needs it or another node may suit it better. */
function reviewRestart(
  draft: ServiceDraft,
  service: Service,
  slot: Slot,
  entry: Entry,
  context: ServiceContext,
): void {
  const { task } = entry;
  // The prepared replacement of a move that was cancelled is only a duplicate.
  const isGoing = isDirty(context, task) || context.leaving(task) || isPaused(service);
  if (isGoing && hasReplacement(service, slot, entry, context)) {
    draft.stop([entry], 'exited');
    return;
  }
  const failureMoves = failureMoveOf(service, task, context);
  if (failureMoves === undefined) return;
  entry.task = { ...task, ...stopFields({ code: 'keeps-failing' }) };
  draft.stop([entry], 'exited');
  // The node can have started the container again, so the replacement waits for the report of its stop.
  const options = { slot, desiredState: TaskState.READY };
  draft.create(slot, { ...newReplacement(context.cluster, service, task, options), failureMoves });
}

function moveAway(
  draft: ServiceDraft,
  service: Service,
  slot: Slot,
  entry: Entry,
  evictionReason: EvictionReason,
  context: ServiceContext,
): void {
  const { nowMs, cluster } = context;
  const { task } = entry;
  if (evictionReason === 'down' && cluster.mayReplaceAtMs(task.nodeId) > nowMs) {
    draft.wakeAt(cluster.mayReplaceAtMs(task.nodeId));
    return;
  }
  const awaitedMs =
    evictionReason === 'down'
      ? Math.max(awaitedUntilMs(task, context), shutdownWaitUntilMs(task, context))
      : 0;
  if (awaitedMs > nowMs) {
    draft.wakeAt(awaitedMs);
    return;
  }
  if (evictionReason === 'reboot' && canBeHeld(task, context)) {
    draft.restart(entry, 'reboot-granted', true);
    return;
  }
  const tie = evictionReason === 'volume' ? localTie(cluster, service, task) : undefined;
  if (tie?.kind === 'leave') entry.task = { ...task, ...stopFields(tie.reason) };
  if (evictionReason === 'reboot')
    entry.task = { ...task, ...stopFields({ code: 'node-rebooting' }) };
  if (
    evictionReason === 'down' &&
    !isNeverRestarted(task) &&
    isKept(service, slot, entry, context)
  ) {
    if (fallbackOf(slot) !== undefined) return;
    const next = newReplacement(cluster, service, task, { slot, desiredState: TaskState.READY });
    draft.create(slot, { ...next, fallbackFor: task.id });
    return;
  }
  const cause = evictionCause(draft, slot, [entry], evictionReason, context);
  // A drain has already listed the files that its tasks lose.
  const node = nodeOf(context, task);
  const isUnasked =
    evictionReason === 'down' || (evictionReason === 'volume' && node && !isDrained(node));
  if (isUnasked && task.restartsInPlace) entry.task = { ...entry.task, wasGivenUp: true };
  if (cause !== undefined) stopAndReplace(draft, service, slot, entry, cause, context);
}

/** Stops a task that leaves its node, and creates its replacement unless the slot has one or needs none. */
export function stopAndReplace(
  draft: ServiceDraft,
  service: Service,
  slot: Slot,
  entry: Entry,
  cause: StopApproval | Exemption,
  context: ServiceContext,
): void {
  draft.stop([entry], cause);
  if (hasReplacement(service, slot, entry, context)) return;
  // A task that is lost with its node has ended, whereas a planned stop only moves it.
  if (
    isNeverRestarted(entry.task) &&
    (cause === 'node-lost' || !canBeMoved(context.cluster.view, entry.task))
  )
    return;
  const dueMs = startDueMs(entry.task, context.cluster);
  replace(draft, service, slot, entry, dueMs > context.nowMs ? dueMs : 0, context);
}

/** A job must complete, so its restart policy applies only to failed tasks and not to tasks that lost their node. */
function isNeverRestarted(task: Task): boolean {
  return restartPolicyOf(task).condition === 'none' && task.jobIteration === undefined;
}

function replace(
  draft: ServiceDraft,
  service: Service,
  slot: Slot,
  entry: Entry,
  startNotBeforeMs: number,
  context: ServiceContext,
): void {
  const { cluster } = context;
  const node = nodeOf(context, entry.task);
  // A drained node accepts no replacement, unless the task's volumes still have to move.
  const isEvicted = () => {
    const tie = localTie(cluster, service, entry.task);
    return tie ? tie.kind === 'leave' : node !== undefined && isDrained(node);
  };
  const staysOnNode = rebootEffect(node, service, entry.task) === 'restart' && !isEvicted();
  const isLater =
    startNotBeforeMs > 0 ||
    staysOnNode ||
    mustStopFirst(slot, context) ||
    awaitsHandover(service, slot, context);
  const desiredState = isLater ? TaskState.READY : TaskState.RUNNING;
  if (startNotBeforeMs > 0) draft.wakeAt(startNotBeforeMs);
  const next = newReplacement(cluster, service, entry.task, {
    slot,
    desiredState,
    startNotBeforeMs,
  });
  draft.create(slot, staysOnNode ? { ...next, nodeId: entry.task.nodeId } : next);
}

/** Returns the task that replaces `old`. While an update is paused or has failed, it keeps the old spec so that the update does not spread. */
export function newReplacement(
  cluster: TaskCreationContext,
  service: Service,
  old: Task,
  options: Omit<NewTask, 'like'>,
): Task {
  const keepsSpec = isPaused(service) || hasFailedVersion(service);
  return newTask(cluster, service, keepsSpec ? { ...options, like: old } : options);
}

/** Reports whether the current spec must not spread to further tasks, which includes the time of its `pre_start` steps. */
export function isPaused(service: Service): boolean {
  if (service.preStart !== undefined) return true;
  const state = service.updateStatus?.state;
  return state === 'paused' || state === 'rollback_paused' || isUnderAnalysis(service);
}

/** Reports whether another task in the slot makes a replacement for this one unnecessary. */
function hasReplacement(
  service: Service,
  slot: Slot,
  entry: Entry,
  context: ServiceContext,
): boolean {
  const others = slot.wanted.filter((other) => other !== entry && !isTerminal(observed(other)));
  if (others.length === 0) return false;
  // The new task of a start-first update is retried even though the old task is still running.
  const isOutdated = isDirty(context, entry.task);
  const staying = others.filter(({ task }) => !context.leaving(task));
  if (staying.length === 0) return false;
  return isOutdated || isPaused(service) || staying.some(({ task }) => !isDirty(context, task));
}

/** Reports whether the task exited on its own rather than being stopped. */
export function exitedOnItsOwn(task: Task): boolean {
  const state = stateOf(task);
  return state === TaskState.COMPLETE || state === TaskState.FAILED || state === TaskState.REJECTED;
}

/**
 * Reports whether the restart policy allows replacing a terminated task. Attempts are counted from the slot's stored
 * history, so every leader gets the same result.
 */
export function shouldRestart(task: Task, slot: Slot): boolean {
  const policy = restartPolicyOf(task);
  if (policy.condition === 'none' || task.status?.isExhausted) return false;
  if (policy.condition === 'on-failure' && stateOf(task) === TaskState.COMPLETE) return false;
  if (policy.maxAttempts === 0 || !exitedOnItsOwn(task)) return true;
  return restartsBefore(task, slot, policy) < policy.maxAttempts;
}

/** Counts the restarts in the window before this task exited. Each task that replaced an exited one is a restart. */
function restartsBefore(task: Task, slot: Slot, policy: RestartPolicy): number {
  const windowMs = policy.windowMs > 0 ? policy.windowMs : Number.POSITIVE_INFINITY;
  const exitedAtMs = task.status?.atMs ?? 0;
  let restarts = 0;
  let successor: Task | undefined;
  for (const entry of slot.entries) {
    const older = entry.task;
    const createdAtMs = successor?.meta?.createdAtMs;
    if (
      successor !== undefined &&
      createdAtMs !== undefined &&
      // After the clock was set back, earlier restarts appear to be in the future.
      Math.abs(exitedAtMs - createdAtMs) <= windowMs &&
      older.specVersion === task.specVersion &&
      exitedOnItsOwn(older)
    ) {
      restarts += 1;
    }
    // Entries are ordered newest first, so only those after `task` are its predecessors.
    if (older === task || successor !== undefined) successor = older;
  }
  return restarts;
}

/** Returns the delay before starting the replacement of a task that just exited. */
export function restartDelayMs(task: Task, policy: RestartPolicy, nowMs: number): number {
  if (policy.delayMs !== undefined) return policy.delayMs;
  const createdAtMs = task.meta?.createdAtMs ?? nowMs;
  const livedMs = nowMs - Math.max(createdAtMs, task.startNotBeforeMs);
  if (livedMs >= STABLE_MS) return BACKOFF_MS[0];
  // Derive the backoff step from the restart delay that this task had. That delay is in the store, so it survives
  // leader changes and does not depend on the task history limit.
  const previousDelayMs = Math.max(0, task.startNotBeforeMs - createdAtMs);
  return BACKOFF_MS.find((stepMs) => stepMs > 1.5 * previousDelayMs) ?? 30_000;
}

// When the old task of a slot stops, once an update or a move has created its replacement.

import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { routesOfSpec, routesOfTask } from '../../../shared/model/http/service-routes.ts';
import {
  awaitsResponse,
  closedPortsOf,
  hasListened,
  isHeldUnready,
  isUnresponsive,
  MAX_STARTUP_MS,
} from '../../../shared/model/service/readiness.ts';
import { restartsOf } from '../../../shared/model/service/restart-policy.ts';
import { isTerminal } from '../../../shared/model/service/task-state.ts';
import { listensOnNoRoute, servingOf } from '../../../shared/model/serving/serving.ts';
import { servesRoutes } from '../../model/routes/route-readiness.ts';
import { currentPolicyOf } from '../../model/services/service-policy.ts';
import { isPrepared } from '../../safety/working-copy.ts';
import { writesOfTask } from '../../safety/written-data.ts';
import { isDirty, runningSinceMs, type ServiceContext } from './context.ts';
import {
  type Entry,
  isRunning,
  isServing,
  observed,
  type ServiceDraft,
  type Slot,
} from './draft.ts';
import { fallbackOf } from './fallback.ts';
import { awaitsHandover, isNeededForRoutes, startsFirst } from './order.ts';
import { permitStop, RECHECK_RULES_MS } from './permit.ts';
import { startDueMs } from './tasks.ts';
import { keptUntilMs } from './together.ts';

/** The time that agents wait for an open port of a task that is not expected to respond. */
const READY_TIMEOUT_MS = 30_000;
/** Exceeds the time that agents wait for a response. */
const RESPONSE_TIMEOUT_MS = MAX_STARTUP_MS + 10_000;

/** Returns how long a running but unready task blocks the next step. */
export function readyTimeoutMs(task: Task): number {
  return awaitsResponse(task) ? RESPONSE_TIMEOUT_MS : READY_TIMEOUT_MS;
}

/**
 * Stops a slot's old task once its new task is ready or, in stop-first order, prepared. Also stops duplicate tasks, even
 * outside of updates.
 */
export function finishSlot(draft: ServiceDraft, slot: Slot, context: ServiceContext): void {
  const { wanted } = slot;
  if (wanted.length < 2 || fallbackOf(slot) !== undefined) return;
  const staying = wanted.filter(({ task }) => !context.leaving(task));
  const upToDate = staying.filter(({ task }) => !isDirty(context, task));
  // During a paused update, the replacement of a task that moves to another node also has the old spec.
  const clean = upToDate.length > 0 || staying.length === wanted.length ? upToDate : staying;
  // Two new or two old tasks can result from a write with an unknown outcome. Keep the most advanced of each.
  const best = furthest(clean, context);
  const bestDirty = furthest(
    wanted.filter((entry) => !clean.includes(entry)),
    context,
  );
  const duplicates = wanted.filter((entry) => entry !== best && entry !== bestDirty);
  // The task to keep may have exited while its node was silent, so a serving duplicate can be the slot's only replica.
  const isPostponed = (entry: Entry) =>
    isServing(entry) && isInDoubt(clean.includes(entry) ? best : bestDirty, context);
  if (duplicates.some(isPostponed)) draft.wakeAt(context.nowMs + RECHECK_RULES_MS);
  draft.stop(
    duplicates.filter((entry) => !isPostponed(entry)),
    'duplicate',
  );
  if (best === undefined || bestDirty === undefined) return;
  const dueMs = handoverAtMs(draft, slot, bestDirty, best, context);
  if (dueMs === undefined) return;
  if (dueMs > context.nowMs) {
    draft.wakeAt(dueMs);
    return;
  }
  const cause = context.leaving(bestDirty.task)?.cause;
  const { approval, refusal } = permitStop(draft, slot, [bestDirty], cause ?? 'update', context);
  if (approval !== undefined) draft.stop([bestDirty], approval);
  else if (cause !== undefined) draft.moveProblem = refusal ?? draft.moveProblem;
}

/**
 * Sets `Task.must_respond` in the new tasks of the current version while only earlier versions respond. A rollback is
 * exempt, because its version has worked. Tasks with routes are covered by `isNeededForRoutes`.
 */
export function requireResponse(draft: ServiceDraft, context: ServiceContext): void {
  const { service } = draft;
  const state = service?.updateStatus?.state;
  if (state === 'rollback_started' || state === 'rollback_paused') return;
  const wanted = [...draft.slots.values()].flatMap((slot) => slot.wanted);
  const isOld = ({ task }: Entry) => isDirty(context, task);
  const created = wanted.filter(
    (entry) =>
      entry.stored === undefined &&
      entry.task.predecessor !== undefined &&
      routesOfTask(entry.task).length === 0 &&
      !isOld(entry),
  );
  if (created.length === 0) return;
  // An old task that stops before its prepared successor starts protects nothing.
  const staysBeside = ({ task }: Entry) =>
    !service ||
    !draft.slot(task.slot, task.nodeId).wanted.some((next) => created.includes(next)) ||
    startsFirst(service, currentPolicyOf(service).order, task, context);
  const responding = wanted
    .filter((entry) => isServing(entry) && hasListened(entry.task) && !isUnresponsive(entry.task))
    .filter(staysBeside);
  if (responding.length === 0 || !responding.every(isOld)) return;
  for (const entry of created) entry.task = { ...entry.task, mustRespond: true };
}

/** Returns when the old task can stop, or undefined if that depends on the progress of the new one. */
function handoverAtMs(
  draft: ServiceDraft,
  slot: Slot,
  old: Entry,
  next: Entry,
  context: ServiceContext,
): number | undefined {
  const { service } = draft;
  const { cluster } = context;
  // An old task that has not started has nothing to hand over, and could start on the data beside the new one.
  if (observed(old) < TaskState.STARTING && writesOfTask(old.task).length > 0) return 0;
  if (
    service &&
    next.task.desiredState < TaskState.RUNNING &&
    awaitsHandover(service, slot, context)
  ) {
    if (!isServing(old)) return 0;
    return isPrepared(cluster.view, service, next.task)
      ? startDueMs(next.task, cluster)
      : undefined;
  }
  if (!isRunning(next)) return undefined;
  if (hasRoutes(draft) && isNeededForRoutes(old.task, next.task, context)) return undefined;
  // The working version that `coverStalledSlots` has added can still be starting.
  const isCover =
    old === slot.newest && old.task.specVersion === service?.workingVersion?.specVersion;
  if (isCover && listensOnNoRoute(next.task)) return undefined;
  if (!isServing(old)) return 0;
  // The operator can choose stop-first for a new task that turns out to wait for the old one.
  if (service && isHeldUnready(next.task)) {
    return startsFirst(service, currentPolicyOf(service).order, old.task, context) ? undefined : 0;
  }
  const departure = context.leaving(old.task);
  if (service && departure?.cause === 'rebalance') return provenAtMs(service, old, next, context);
  const isUpdated = isDirty(context, old.task) && !departure;
  return Math.max(
    unreadyUntilMs(draft, next, context),
    isUpdated ? keptUntilMs(draft, next.task, context) : 0,
  );
}

/** Nothing requires a rebalancing move, so its replacement must work as well as the old task, and last for the monitor period. */
function provenAtMs(
  service: Service,
  { task: old }: Entry,
  { task: next }: Entry,
  context: ServiceContext,
): number | undefined {
  const levelOf = (task: Task) =>
    Number(task.status?.healthy === true) + Number(servingOf(task) === 'serving');
  if (levelOf(next) < levelOf(old)) return undefined;
  return (
    runningSinceMs(next, context) + Math.min(currentPolicyOf(service).monitorMs, READY_TIMEOUT_MS)
  );
}

export function hasRoutes({ service }: ServiceDraft): boolean {
  return routesOfSpec(service?.spec).length > 0;
}

/** Returns the deadline for a running task to become ready, or 0 if it is ready or the service has no clients. */
export function unreadyUntilMs(
  draft: ServiceDraft,
  { task }: Entry,
  context: ServiceContext,
): number {
  const { status } = task;
  if (status === undefined || status.healthy) return 0;
  draft.hasClients ??= hasClients(draft, context);
  if (!draft.hasClients && !awaitsResponse(task)) return 0;
  return runningSinceMs(task, context) + readyTimeoutMs(task);
}

/**
 * Reports whether the service is assumed to accept connections. Returns false if none of the old tasks opened a port,
 * or if none of the ready new tasks did. An update to a version without a port therefore waits for its first task, and
 * again before it stops the last task that listens.
 */
function hasClients(draft: ServiceDraft, context: ServiceContext): boolean {
  const running = [...draft.slots.values()].flatMap(({ wanted }) => wanted.filter(isRunning));
  const isSilent = ({ task }: Entry) => task.status?.silent === true;
  const old = running.filter(({ task }) => isDirty(context, task));
  if (old.length > 0 && old.every(isSilent)) return false;
  const current = running.filter((entry) => isServing(entry) && !isDirty(context, entry.task));
  if (current.length === 0 || !current.every(isSilent)) return true;
  return old.filter((entry) => !isSilent(entry)).length === 1;
}

function isInDoubt(entry: Entry | undefined, { cluster }: ServiceContext): boolean {
  return entry !== undefined && cluster.presence?.isConfirmed(entry.task) === false;
}

/**
 * Returns the task that has advanced furthest. A running task can still be unready or lack the ports of its routes, and
 * one on a node that has missed heartbeats can have exited.
 */
function furthest(entries: readonly Entry[], context: ServiceContext): Entry | undefined {
  const rank = (entry: Entry) => (isTerminal(observed(entry)) ? -1 : observed(entry));
  const readiness = ({ task }: Entry) =>
    Number(task.status?.healthy === true) + Number(servesRoutes(task));
  const doubt = (entry: Entry) => Number(isInDoubt(entry, context));
  const closed = ({ task }: Entry) => closedPortsOf(task).length;
  return [...entries].sort(
    (a, b) =>
      rank(b) - rank(a) ||
      readiness(b) - readiness(a) ||
      doubt(a) - doubt(b) ||
      closed(a) - closed(b) ||
      // A task that waits for its restart has the files of its earlier runs.
      restartsOf(b.task.status) - restartsOf(a.task.status) ||
      // The later version may still be in its monitor period.
      a.task.specVersion - b.task.specVersion ||
      (a.task.id < b.task.id ? -1 : 1),
  )[0];
}

// Creates tasks from the last version that worked while the current version has failed or is still on trial.

import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { followsLoad } from '../../../shared/model/autoscale/labels.ts';
import { isLateToListen } from '../../model/routes/route-readiness.ts';
import { currentPolicyOf, hasFinished, isUpdating } from '../../model/services/service-policy.ts';
import { isUpToDate } from '../../model/services/spec-change.ts';
import {
  fallbackVersion,
  hasFailedVersion,
  isPausedByFailure,
  isWorking,
  restoresFailedReplicas,
  withObstacle,
} from '../../safety/working-version.ts';
import { dataOf, writesOfTask } from '../../safety/written-data.ts';
import type { ReadView } from '../../store/types.ts';
import { isDirty, runningSinceMs, type ServiceContext } from './context.ts';
import { type Entry, observed, type ServiceDraft, Slot } from './draft.ts';
import { startsFirst } from './order.ts';
import { mayStillRun } from './partition.ts';
import { permitStop } from './permit.ts';
import { newTask } from './tasks.ts';
import { canOverlap } from './volumes.ts';

/** Returns the working version if added replicas get that instead of the current one. */
export function versionForAddedTasks(
  view: ReadView,
  service: Service,
  hasStalled = false,
): Service | undefined {
  const isOnTrial = service.updateStatus?.heldBy === 'canary' || service.preStart !== undefined;
  return isOnTrial || hasStalled || hasFailedVersion(service)
    ? fallbackVersion(view, service)?.version
    : undefined;
}

/** Returns the task whose spec added replicas get, or undefined if they get that of `service`. */
export function templateOf(
  draft: ServiceDraft,
  service: Service,
  context: ServiceContext,
): Task | undefined {
  const { cluster } = context;
  const isCanary = service.updateStatus?.heldBy === 'canary';
  const version = versionForAddedTasks(cluster.view, service, isStalled(draft, service, context));
  if (version !== undefined) {
    const options = { slot: new Slot('', 0, ''), desiredState: TaskState.RUNNING };
    return newTask({ ...cluster, newId: () => '' }, version, options);
  }
  // A canary receives only its share of the requests, so the old version has to serve the rest even after a migration.
  return isCanary ? wantedOf(draft).find(({ task }) => isDirty(context, task))?.task : undefined;
}

/**
 * Gives the slots in which the failed version does not work to the working version, if `restoresFailedReplicas` applies.
 * That includes the slot of the trial task of an update at zero replicas.
 */
export function restoreFailedSlots(draft: ServiceDraft, context: ServiceContext): void {
  const { service } = draft;
  if (service?.spec === undefined || service.workingVersion === undefined) return;
  if (!isPausedByFailure(service) || !restoresFailedReplicas(context.cluster.view, service)) return;
  const like = templateOf(draft, service, context);
  if (like === undefined) return;
  const version = fallbackVersion(context.cluster.view, service)?.version ?? service;
  const isKept = ({ task }: Entry) =>
    isWorking(task) ||
    task.specVersion === like.specVersion ||
    // No version is too high for this check, so only the specs are compared.
    isUpToDate(task, { ...version, specVersion: Number.POSITIVE_INFINITY });
  for (const slot of draft.slots.values()) {
    const { wanted, newest } = slot;
    if (newest === undefined || newest.task.desiredState === TaskState.REMOVE) continue;
    if (wanted.length > 0 ? wanted.some(isKept) : isKept(newest)) continue;
    const { approval } = permitStop(draft, slot, wanted, 'update', context);
    if (approval === undefined) continue;
    draft.stop(wanted, approval);
    const isStopping = slot.entries.some((one) => !one.removed && mayStillRun(one.task, context));
    const desiredState = isStopping ? TaskState.READY : TaskState.RUNNING;
    draft.create(slot, newTask(context.cluster, service, { slot, desiredState, like }));
  }
}

/**
 * Starts the working version beside each new task that is late to open its port and has no old task, as after an update
 * at zero replicas. The new task may only be slow, so the update continues, and the slot is handed over as usual.
 */
export function coverStalledSlots(draft: ServiceDraft, context: ServiceContext): void {
  const { service } = draft;
  if (service === undefined || !isStalled(draft, service, context)) return;
  const like = templateOf(draft, service, context);
  if (like === undefined || writesOfTask(like).length > 0) return;
  if (!startsFirst(service, currentPolicyOf(service).order, like, context)) return;
  for (const slot of draft.slots.values()) {
    const { wanted, newest } = slot;
    // A later task in the slot is an earlier attempt that has failed.
    if (newest === undefined || wanted.length !== 1 || wanted[0] !== newest) continue;
    const { task } = newest;
    if (isDirty(context, task) || !isLateToListen(task)) continue;
    if (!canOverlap(context.cluster, service, task, 'update')) continue;
    const desiredState = TaskState.RUNNING;
    draft.create(slot, newTask(context.cluster, service, { slot, desiredState, like }));
  }
}

/** Reports whether the update of an autoscaled service has no working task, but one that is late to open its port. */
function isStalled(draft: ServiceDraft, service: Service, context: ServiceContext): boolean {
  const { spec, workingVersion } = service;
  if (!spec || !workingVersion || !isUpdating(service) || !followsLoad(spec)) return false;
  const current = wantedOf(draft).flatMap(({ task }) => (isDirty(context, task) ? [] : task));
  return current.some(isLateToListen) && !current.some(isWorking);
}

/** Removes the working version once the current version works, and records it if a new image has taken over the data. */
export function reviewWorkingVersion(draft: ServiceDraft, context: ServiceContext): void {
  const { service } = draft;
  if (service?.workingVersion === undefined || service.preStart !== undefined) return;
  if (isProven(draft, service, context)) draft.service = { ...service, workingVersion: undefined };
  else if (hasTakenOverData(draft, service)) draft.service = withObstacle(service, 'written');
}

function isProven(draft: ServiceDraft, service: Service, context: ServiceContext): boolean {
  const state = service.updateStatus?.state;
  if (state?.endsWith('completed') === false) return false;
  const tasks = [...draft.slots.values()].flatMap(({ wanted, newest }) =>
    (wanted.length > 0 || newest === undefined ? wanted : [newest]).map(({ task }) => task),
  );
  const current = tasks.filter((task) => !isDirty(context, task));
  if (current.some(hasFinished)) return true;
  const working = current.filter(isWorking);
  if (working.length === 0) return false;
  // An update that has completed has already monitored its tasks, unless it tolerates failures.
  const { monitorMs, failureAction } = currentPolicyOf(service);
  if (state !== undefined && failureAction !== 'continue') return true;
  const dueMs = working.reduce(
    (firstMs, task) => Math.min(firstMs, runningSinceMs(task, context) + monitorMs),
    Number.POSITIVE_INFINITY,
  );
  if (dueMs > context.nowMs) draft.wakeAt(dueMs);
  return dueMs <= context.nowMs;
}

/**
 * Reports whether another image has started on the service's data, while no task of the working version uses that data.
 * Databases and many applications convert their files at the start, and the older image then fails or corrupts them.
 */
function hasTakenOverData(draft: ServiceDraft, service: Service): boolean {
  const spec = service.workingVersion?.spec;
  if (dataOf(spec).length === 0) return false;
  const isOld = ({ task }: Entry) => task.spec?.container?.image === spec?.task?.container?.image;
  const hasStarted = (entry: Entry) =>
    observed(entry) >= TaskState.STARTING &&
    observed(entry) !== TaskState.REJECTED &&
    entry.task.specVersion === service.specVersion;
  const entries = [...draft.slots.values()].flatMap(({ entries }) => entries);
  return (
    entries.some((entry) => !isOld(entry) && hasStarted(entry)) && !wantedOf(draft).some(isOld)
  );
}

function wantedOf(draft: ServiceDraft): Entry[] {
  return [...draft.slots.values()].flatMap(({ wanted }) => wanted);
}

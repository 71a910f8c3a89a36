// The default update of a service whose tasks start first. It starts the new tasks as early as there is capacity, and keeps
// the old ones until the new version has survived the monitor period. The update then takes one period, and a broken
// version replaces no task. With update settings, the parallelism applies, but the old tasks are kept too.

import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { hasListened } from '../../../shared/model/service/readiness.ts';
import { rolloutOf } from '../../../shared/model/service/rollout-labels.ts';
import { availabilityGroupOf } from '../../model/services/availability-group.ts';
import { currentPolicyOf, DEFAULT_MONITOR_MS } from '../../model/services/service-policy.ts';
import { isDirty, runningSinceMs, type ServiceContext } from './context.ts';
import { type Entry, isRunning, isServing, type ServiceDraft, type Slot } from './draft.ts';
import { isNeededForRoutes, startsFirst } from './order.ts';

/**
 * Returns the candidates that can begin now, regardless of the parallelism. Each node has at most one old task whose
 * replacement is still starting. The result is empty if a slot has to stop first.
 */
export function slotsToStartTogether(
  service: Service,
  slots: readonly Slot[],
  candidates: readonly Slot[],
  context: ServiceContext,
): Slot[] {
  if (candidates.length === 0 || !leavesPaceToShoal(service)) return [];
  const { order } = currentPolicyOf(service);
  const isOld = ({ task }: Entry) => isDirty(context, task);
  const overlaps = (entry: Entry) => startsFirst(service, order, entry.task, context);
  if (!slots.every(({ wanted }) => wanted.filter(isOld).every(overlaps))) return [];
  const nodesOf = ({ wanted }: Slot) => wanted.filter(isOld).map(({ task }) => task.nodeId);
  const isStarting = ({ wanted }: Slot) =>
    wanted.some(
      (next) => !isOld(next) && wanted.some((old) => isOld(old) && !matches(next, old, context)),
    );
  const taken = new Set(slots.filter(isStarting).flatMap(nodesOf));
  const free = candidates.filter((slot) => {
    const nodeIds = nodesOf(slot);
    if (nodeIds.some((id) => taken.has(id))) return false;
    for (const id of nodeIds) taken.add(id);
    return true;
  });
  return free.slice(0, roomFor(service, slots, free.length, context));
}

/** Returns until when a serving old task stays beside its running replacement `next`. */
export function keptUntilMs(draft: ServiceDraft, next: Task, context: ServiceContext): number {
  const { service } = draft;
  if (service === undefined || !keepsOldTasks(service)) return 0;
  // Cap the period, because a long monitor period is not a request to serve two versions for that long.
  const keptMs = Math.min(currentPolicyOf(service).monitorMs, DEFAULT_MONITOR_MS);
  const sinceMs = (task: Task) => runningSinceMs(task, context);
  // After a failure, the success of one task does not count for the others.
  if (service.updateStatus?.state !== 'updating') return sinceMs(next) + keptMs;
  draft.firstUpdatedMs ??= [...draft.slots.values()]
    .flatMap(({ wanted }) => wanted.filter(isRunning))
    .filter(({ task }) => task.specVersion === service.specVersion)
    .reduce((firstMs, { task }) => Math.min(firstMs, sinceMs(task)), sinceMs(next));
  return draft.firstUpdatedMs + keptMs;
}

/** A rollback keeps no broken task. Without a route, a service of Docker's client overlaps only briefly, as in Swarm. */
function keepsOldTasks(service: Service): boolean {
  const { spec } = service;
  const { failureAction, monitored } = currentPolicyOf(service);
  if (isRollback(service) || failureAction === 'continue' || monitored === 'none') return false;
  return hasComposeLifecycle(spec?.labels) || routesOfSpec(spec).length > 0;
}

function leavesPaceToShoal(service: Service): boolean {
  const { spec } = service;
  if (spec === undefined || spec.update !== undefined) return false;
  if (rolloutOf(spec.labels).canary > 0 || availabilityGroupOf(service) !== undefined) return false;
  return !isRollback(service) || (spec.rollback === undefined && hasComposeLifecycle(spec.labels));
}

function isRollback({ updateStatus }: Service): boolean {
  return updateStatus?.state === 'rollback_started' || updateStatus?.state === 'rollback_paused';
}

/** Reports whether a new task does the work of an old one. A worker opens no port, so it only has to run. */
function matches(next: Entry, old: Entry, context: ServiceContext): boolean {
  if (isNeededForRoutes(old.task, next.task, context)) return false;
  return hasListened(old.task) ? isServing(next) : isRunning(next);
}

/** Returns how many of `count` further tasks fit beside the old ones, so that none of them stays pending. */
function roomFor(
  service: Service,
  slots: readonly Slot[],
  count: number,
  { cluster }: ServiceContext,
): number {
  const { mode, task } = service.spec ?? {};
  if (mode?.$case === 'global') {
    const { nanoCpus = 0, memoryBytes = 0, generic = [] } = task?.resources?.reservations ?? {};
    return nanoCpus + memoryBytes + generic.length === 0 ? count : 0;
  }
  if (count === 0 || cluster.roomFor === undefined) return count;
  // The scheduler's account does not have the successors that it has yet to place.
  const unplaced = slots.filter(
    ({ wanted }) => wanted.length > 1 && wanted.some(({ task }) => task.nodeId === ''),
  ).length;
  return Math.max(0, cluster.roomFor(service, count + unplaced) - unplaced);
}

import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { routesOfSpec, routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { toleratesOverlap, type UpdateOrder } from '../../../shared/model/http/update-order.ts';
import { isOnNode, isWanted } from '../../../shared/model/service/task-state.ts';
import { listensOnNoRoute } from '../../../shared/model/serving/serving.ts';
import { isKeptMount, taskSpecOf } from '../../../shared/model/volume/kept-mounts.ts';
import type { PlacementRule } from '../../../shared/reasons/codes.ts';
import { taskReason } from '../../../shared/reasons/read.ts';
import { meets, takesNewTasks } from '../../model/nodes/node-state.ts';
import { servesMoreRoutes, servesRoutes } from '../../model/routes/route-readiness.ts';
import { currentPolicyOf } from '../../model/services/service-policy.ts';
import { canStartFirst, canWriteBeside } from '../../safety/slot-writers.ts';
import { isReplacedFirst } from '../../safety/working-copy.ts';
import { isDirty, nodeOf, type ServiceContext } from './context.ts';
import { type Entry, isRunning, observed, type ServiceDraft, type Slot } from './draft.ts';
import { mayStillRun } from './partition.ts';
import { budgetOf, permitStop } from './permit.ts';
import { awaitsNextImage, hasOnlyAddress } from './successor.ts';
import { hasCapacity } from './volumes.ts';

/** The placement rules that a node can meet after a task has stopped. */
const OCCUPIED: readonly PlacementRule[] = ['resources', 'anti-affinity'];
/** Time for the scheduler to use the capacity of a task that has stopped. Until then, a refusal can be outdated. */
const RESCHEDULE_MS = 2_000;

/** Reports whether the order lets a replacement start while `old` runs. The old task can have other mounts than the spec. */
export function startsFirst(
  service: Service,
  order: UpdateOrder,
  old: Task,
  context: ServiceContext,
): boolean {
  const { view } = context.cluster;
  // The old task can still write to an anonymous volume, which then becomes the volume of the new one.
  if (taskSpecOf(service)?.container?.mounts.some(isKeptMount)) return false;
  if (order === 'start-first') return canStartFirst(view, service.spec, old);
  const overlaps =
    (order === 'automatic' && toleratesOverlap(old)) ||
    isReplacedFirst(view, service, old, context.leaving(old) ? 'move' : 'update');
  return overlaps && !sharesNetwork(old, context) && !hasOnlyAddress(old, context);
}

/** Returns the other tasks of a slot that have to exit before `next` starts, because both would write the same data. */
export function rivalWriters(
  service: Service,
  slot: Slot,
  next: Task,
  context: ServiceContext,
): Entry[] {
  if (slot.entries.length === 1) return [];
  const started = slot.entries.filter(
    ({ task, removed }) =>
      !removed &&
      task.id !== next.id &&
      task.desiredState >= TaskState.RUNNING &&
      mayStillRun(task, context),
  );
  if (started.length === 0) return [];
  const { order } = currentPolicyOf(service);
  return started.filter(({ task }) => !canWriteBeside(context.cluster.view, order, next, task));
}

/** Reports whether the slot has a started task beside which a new one can be prepared, but must not start. */
export function awaitsHandover(service: Service, slot: Slot, context: ServiceContext): boolean {
  return slot.wanted.some(({ task }) =>
    task.desiredState === TaskState.RUNNING
      ? isOnNode(task) && !startsFirst(service, currentPolicyOf(service).order, task, context)
      : // While an update is paused, a prepared task can have other mounts than the spec.
        rivalWriters(service, slot, task, context).some((old) => isWanted(old.task.desiredState)),
  );
}

/** Reports whether an old task has to keep running, because its replacement cannot serve its routes yet. */
export function isNeededForRoutes(old: Task, next: Task, context: ServiceContext): boolean {
  return servesMoreRoutes(old, next) && !sharesNetwork(old, context);
}

/** Reports whether a new task serves none of its routes yet, although the working version or a task that was stopped in its slot did. */
export function awaitsListener(
  { workingVersion }: Service,
  slot: Slot,
  next: Task,
  context: ServiceContext,
): boolean {
  if (routesOfTask(next).length === 0 || servesRoutes(next) || sharesNetwork(next, context))
    return false;
  // An update at zero replicas has no earlier task to compare with.
  const isFirst = slot.entries.at(-1)?.task.id === next.id;
  if (isFirst && routesOfSpec(workingVersion?.spec).length > 0) return true;
  return slot.entries.some(
    (entry) =>
      observed(entry) === TaskState.SHUTDOWN &&
      routesOfTask(entry.task).length > 0 &&
      !listensOnNoRoute(entry.task),
  );
}

/** A service that joins a task's network may be the one that listens, and it moves only after that task has stopped. */
function sharesNetwork({ serviceName }: Task, { cluster }: ServiceContext): boolean {
  return cluster.sharesNetwork?.(serviceName) === true;
}

/**
 * Falls back to stop-first in the slots whose additional task fits on no node. An old task keeps running if its
 * replacement would not fit in its place either. `busy` is the number of slots that are being updated.
 */
export function stopBlockingTasks(
  draft: ServiceDraft,
  slots: readonly Slot[],
  service: Service,
  busy: number,
  context: ServiceContext,
): void {
  const blocking = blockingTasks(slots, context);
  if (blocking.length === 0) return;
  // Slots that have started together can exceed the parallelism, which still limits the stops.
  const others = Math.max(0, busy - blocking.length);
  const count = budgetOf(draft, service, context).openings('update', others);
  if (count <= 0) return;
  // A task that is already stopping may free enough capacity.
  const isStopping = ({ task }: Entry) =>
    !isWanted(task.desiredState) && mayStillRun(task, context);
  if (slots.some(({ entries }) => entries.some(isStopping))) return;
  const settledAtMs = slots
    .flatMap(({ entries }) => entries)
    .map(({ task }) => context.cluster.lifetime(task.id)?.endedAtMs ?? 0)
    .reduce((latestMs, endedAtMs) => Math.max(latestMs, endedAtMs + RESCHEDULE_MS), 0);
  if (settledAtMs > context.nowMs) {
    draft.wakeAt(settledAtMs);
    return;
  }
  for (const entry of withRoomInPlace(blocking, service, context).slice(0, count)) {
    if (awaitsNextImage(service, entry, context)) continue;
    const slot = draft.slot(entry.task.slot, entry.task.nodeId);
    const { approval } = permitStop(draft, slot, [entry], 'update', context);
    if (approval !== undefined) draft.stop([entry], approval);
  }
}

/** Reports whether a new task fits on no node only because the old task of its slot keeps running. */
export function isBlockedByOldTask(
  slots: readonly Slot[],
  service: Service,
  context: ServiceContext,
): boolean {
  return withRoomInPlace(blockingTasks(slots, context), service, context).length > 0;
}

/** Returns the running old tasks of the slots whose new task has found no capacity. */
function blockingTasks(slots: readonly Slot[], context: ServiceContext): Entry[] {
  return slots
    .filter(({ wanted }) =>
      wanted.some((entry) => isRefused(entry) && !isDirty(context, entry.task)),
    )
    .flatMap(({ wanted }) =>
      wanted.filter((entry) => isRunning(entry) && isDirty(context, entry.task)),
    );
}

/** Returns the old tasks whose node could run a new task once they have stopped. */
function withRoomInPlace(
  old: readonly Entry[],
  service: Service,
  context: ServiceContext,
): Entry[] {
  const ids = new Set(old.map(({ task }) => task.id));
  const spec = service.spec?.task;
  return old.filter((entry) => {
    const node = nodeOf(context, entry.task);
    if (!node || !takesNewTasks(node) || !meets(spec?.placement?.constraints ?? [], node))
      return false;
    const staying = [...(context.cluster.locations?.tasksOfNode(node.id) ?? [])].filter(
      (task) => isOnNode(task) && !ids.has(task.id),
    );
    return hasCapacity(node, staying, spec);
  });
}

function isRefused(entry: Entry): boolean {
  if (observed(entry) !== TaskState.PENDING) return false;
  const reason = taskReason(entry.task.status);
  const summary = reason?.code === 'no-suitable-node' ? reason.summary : [];
  return summary.some((one) => one.code === 'rule-unmet' && OCCUPIED.includes(one.rule));
}

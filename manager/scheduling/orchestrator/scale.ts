import { type Node, type Service, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { stopsAllTasks } from '../../../shared/maintenance/plan.ts';
import { isJob } from '../../../shared/model/jobs/jobs.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isDown, isDrained, meets, takesNewTasks } from '../../model/nodes/node-state.ts';
import { isRestartHeld } from '../../model/services/restart-request.ts';
import type { Exemption } from '../../safety/causes.ts';
import type { ClusterContext, ServiceContext } from './context.ts';
import { type Entry, type ServiceDraft, type Slot, stateOf } from './draft.ts';
import { canBeHeld, shutdownWaitUntilMs } from './in-place.ts';
import { awaitedUntilMs } from './partition.ts';
import { evictionCause } from './permit.ts';
import { inRemovalOrder } from './removal-order.ts';
import { exitedOnItsOwn, mustStopFirst, shouldRestart } from './restart.ts';
import { newTask } from './tasks.ts';
import { isNeededPlugin } from './volumes.ts';
import { templateOf } from './working-version.ts';

/**
 * Reports whether a slot counts as a replica. It does if it has a desired task, or if its last task terminated and the
 * restart policy allows no replacement.
 */
export function isOccupied(slot: Slot): boolean {
  return slot.wanted.length > 0 || isSettled(slot);
}

function isSettled(slot: Slot): boolean {
  const newest = slot.newest?.task;
  if (newest === undefined || newest.desiredState !== TaskState.SHUTDOWN) return false;
  if (stateOf(newest) < TaskState.ASSIGNED) return false;
  return (exitedOnItsOwn(newest) || isPolicyNone(slot)) && !shouldRestart(newest, slot);
}

function isPolicyNone(slot: Slot): boolean {
  return slot.newest?.task.spec?.restart?.condition === 'none';
}

/** Scales up by filling the lowest free slot numbers, or down by removing the least needed slots. */
export function scaleReplicated(
  draft: ServiceDraft,
  service: Service,
  context: ServiceContext,
): void {
  const { cluster } = context;
  const replicas = replicasOf(service.spec) ?? 1;
  const occupied = [...draft.slots.values()].filter(isOccupied);
  const surplus = occupied.length - replicas;
  const victims = new Set(
    surplus > 0 ? inRemovalOrder(occupied, service, cluster).slice(0, surplus) : [],
  );
  const kept = new Set(occupied.filter((slot) => !victims.has(slot)));
  // This also removes the task history of slots that were scaled down earlier.
  removeAll(
    draft,
    [...draft.slots.values()].filter((slot) => !kept.has(slot)),
    'scale-down',
  );
  let missing = -surplus;
  const like = missing > 0 ? templateOf(draft, service, context) : undefined;
  for (let number = 1; missing > 0; number++) {
    const slot = draft.slot(number, '');
    if (kept.has(slot)) continue;
    const desiredState = mustStopFirst(slot, context) ? TaskState.READY : TaskState.RUNNING;
    draft.create(slot, newTask(cluster, service, { slot, desiredState, like }));
    missing -= 1;
  }
}

/** Ensures that each eligible node has one task. */
export function scaleGlobal(draft: ServiceDraft, service: Service, context: ServiceContext): void {
  clearNodes(draft, service, context);
  const empty = nodesFor(service, context)
    .map(({ id }) => draft.slot(0, id))
    .filter((slot) => !isOccupied(slot));
  const like = empty.length > 0 ? templateOf(draft, service, context) : undefined;
  for (const slot of empty) {
    const desiredState = mustStopFirst(slot, context) ? TaskState.READY : TaskState.RUNNING;
    draft.create(slot, newTask(context.cluster, service, { slot, desiredState, like }));
  }
}

/** Stops a global service's tasks on nodes that are no longer eligible. */
export function clearNodes(draft: ServiceDraft, service: Service, context: ServiceContext): void {
  const { cluster, nowMs } = context;
  for (const slot of draft.slots.values()) {
    const node = cluster.node(slot.nodeId);
    if (node === undefined) {
      removeAll(draft, [slot], 'node-lost');
    } else if (isDown(node)) {
      const awaitedMs = slot.wanted.flatMap(({ task }) => [
        awaitedUntilMs(task, context),
        shutdownWaitUntilMs(task, context),
      ]);
      const dueMs = Math.max(cluster.mayReplaceAtMs(node.id), ...awaitedMs);
      if (dueMs > nowMs) draft.wakeAt(dueMs);
      else draft.stop(slot.wanted, 'node-lost');
    } else if (!canKeep(service, node, cluster)) {
      const isRebooted = stopsAllTasks(node) && !isJob(service.spec);
      const reason = isRebooted ? 'reboot' : isDrained(node) ? 'drained' : 'constraint';
      const isHeld = ({ task }: Entry) =>
        isRebooted && !isDrained(node) && canBeHeld(task, context);
      for (const entry of slot.wanted.filter(isHeld))
        if (!isRestartHeld(entry.task)) draft.restart(entry, 'reboot-granted', true);
      const leaving = slot.wanted.filter((entry) => !isHeld(entry));
      const cause = evictionCause(draft, slot, leaving, reason, context);
      if (cause !== undefined) draft.stop(leaving, cause);
    }
  }
}

/** Returns the nodes on which a global service can start a task now. */
export function nodesFor(service: Service, { cluster }: ServiceContext): Node[] {
  const accepts = (node: Node) =>
    takesNewTasks(node) || (!isDown(node) && isNeededPlugin(cluster, service, node.id));
  return [...cluster.nodes()].filter((node) => accepts(node) && canKeep(service, node, cluster));
}

function canKeep(service: Service, node: Node, cluster: ClusterContext): boolean {
  const isEmptied = isDrained(node) || (stopsAllTasks(node) && !isJob(service.spec));
  if (isEmptied && !isNeededPlugin(cluster, service, node.id)) return false;
  return meets(service.spec?.task?.placement?.constraints ?? [], node);
}

/** Stops the tasks of the slots, and marks them and their history for removal. */
export function removeAll(draft: ServiceDraft, slots: readonly Slot[], cause: Exemption): void {
  draft.stop(
    slots.flatMap(({ entries }) => entries),
    cause,
    TaskState.REMOVE,
  );
}

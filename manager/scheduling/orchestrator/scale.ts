import { type Node, type Service, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { POOL_HOST_LABEL } from '../../../shared/labels/names.ts';
import { stopsAllTasks } from '../../../shared/maintenance/plan.ts';
import { isJob } from '../../../shared/model/jobs/jobs.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isAnonymousVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { isDown, isDrained, meets, takesNewTasks } from '../../model/nodes/node-state.ts';
import type { Exemption } from '../../safety/causes.ts';
import { type ClusterContext, isDirty, type ServiceContext } from './context.ts';
import { isRunning, type ServiceDraft, type Slot, stateOf } from './draft.ts';
import { fallbackOf } from './fallback.ts';
import { awaitedUntilMs } from './partition.ts';
import { evictionCause } from './permit.ts';
import { exitedOnItsOwn, mustStopFirst, shouldRestart } from './restart.ts';
import { newTask } from './tasks.ts';
import { isNeededPlugin } from './volumes.ts';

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
  // While a canary update waits for promotion, added replicas use the old version.
  const isTried = missing > 0 && service.updateStatus?.heldBy === 'canary';
  const old = isTried
    ? occupied.flatMap(({ wanted }) => wanted).find(({ task }) => isDirty(context, task))
    : undefined;
  const like = old === undefined ? {} : { like: old.task };
  for (let number = 1; missing > 0; number++) {
    const slot = draft.slot(number, '');
    if (kept.has(slot)) continue;
    const desiredState = mustStopFirst(slot, context) ? TaskState.READY : TaskState.RUNNING;
    draft.create(slot, newTask(cluster, service, { slot, desiredState, ...like }));
    missing -= 1;
  }
}

/**
 * Sorts slots in scale-down order. Slots without a running task come first, then those on the nodes with the most tasks
 * of the service, which keeps the spread even. Ties prefer autoscaled nodes, so that those nodes can become idle and be
 * removed, and then high slot numbers. A stack service with anonymous volumes always loses its highest slots, as in
 * Compose, because slot 1 has the data from before the service was scaled up.
 */
function inRemovalOrder(
  slots: readonly Slot[],
  { spec }: Service,
  cluster: ClusterContext,
): Slot[] {
  if (spec?.task?.container?.mounts.some(({ source }) => isAnonymousVolumeName(source)))
    return slots.toSorted((a, b) => b.number - a.number);
  const isPooled = (nodeId: string) =>
    Number(cluster.node(nodeId)?.spec?.labels[POOL_HOST_LABEL] !== undefined);
  const onNode = new Map<string, number>();
  const ranked = [...slots]
    .sort((a, b) => a.number - b.number)
    .map((slot) => {
      const nodeId = slot.wanted.find(isRunning)?.task.nodeId;
      if (nodeId === undefined || fallbackOf(slot) !== undefined)
        return { slot, rank: Number.POSITIVE_INFINITY, pooled: 0 };
      const rank = (onNode.get(nodeId) ?? 0) + 1;
      onNode.set(nodeId, rank);
      return { slot, rank, pooled: isPooled(nodeId) };
    });
  return ranked
    .sort((a, b) =>
      a.rank === b.rank ? b.pooled - a.pooled || b.slot.number - a.slot.number : b.rank - a.rank,
    )
    .map(({ slot }) => slot);
}

/** Ensures that each eligible node has one task. */
export function scaleGlobal(draft: ServiceDraft, service: Service, context: ServiceContext): void {
  clearNodes(draft, service, context);
  for (const node of nodesFor(service, context)) {
    const slot = draft.slot(0, node.id);
    if (isOccupied(slot)) continue;
    const desiredState = mustStopFirst(slot, context) ? TaskState.READY : TaskState.RUNNING;
    draft.create(slot, newTask(context.cluster, service, { slot, desiredState }));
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
      const awaitedMs = slot.wanted.map(({ task }) => awaitedUntilMs(task, context));
      const dueMs = Math.max(cluster.mayReplaceAtMs(node.id), ...awaitedMs);
      if (dueMs > nowMs) draft.wakeAt(dueMs);
      else draft.stop(slot.wanted, 'node-lost');
    } else if (!canKeep(service, node, cluster)) {
      const isRebooted = stopsAllTasks(node) && !isJob(service.spec);
      const reason = isRebooted ? 'reboot' : isDrained(node) ? 'drained' : 'constraint';
      const cause = evictionCause(draft, slot, slot.wanted, reason, context);
      if (cause !== undefined) draft.stop(slot.wanted, cause);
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

// Chooses the slots that a scale-down removes.

import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { POOL_HOST_LABEL } from '../../../shared/labels/names.ts';
import { isAnonymousVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { writtenMounts } from '../../../shared/model/volume/incomplete-data.ts';
import { taskSpecOf } from '../../../shared/model/volume/kept-mounts.ts';
import { takesNewTasks } from '../../model/nodes/node-state.ts';
import { hasStarted } from '../../model/volumes/locations/volume-set.ts';
import type { ClusterContext, TaskActivity } from './context.ts';
import { isRunning, isServing, type Slot } from './draft.ts';
import { fallbackOf } from './fallback.ts';

/** Smaller differences in CPU usage are noise, such as health checks or the polling of an empty queue. */
const CPU_NOISE_CORES = 0.05;

type Replica = Readonly<{ slot: Slot; nodeId: string; activity: TaskActivity | undefined }>;

/**
 * Sorts slots in scale-down order. Slots without a ready task come first. A service that keeps anonymous volumes always
 * loses its highest slots, as in Compose, because slot 1 has the data from before the service was scaled up. For other
 * services with data, neither readiness, activity nor a restart counts, so that the load does not decide which data stays in use.
 */
export function inRemovalOrder(
  slots: readonly Slot[],
  service: Service,
  cluster: ClusterContext,
): Slot[] {
  const mounts = taskSpecOf(service)?.container?.mounts ?? [];
  const highestFirst = slots.toSorted((a, b) => b.number - a.number);
  if (mounts.some(({ source }) => isAnonymousVolumeName(source))) return highestFirst;
  const hasData = writtenMounts(mounts).length > 0;
  const unavailable: Slot[] = [];
  const unready: Slot[] = [];
  const replicas: Replica[] = [];
  for (const slot of highestFirst) {
    const running = slot.wanted.find(isRunning) ?? (hasData ? lastOf(slot, cluster) : undefined);
    const task = (hasData ? running : slot.wanted.find(isServing))?.task;
    if (fallbackOf(slot) !== undefined || running === undefined) unavailable.push(slot);
    else if (task === undefined) unready.push(slot);
    else {
      const activity = hasData ? undefined : cluster.activityOf?.(task);
      replicas.push({ slot, nodeId: task.nodeId, activity });
    }
  }
  const kept = inKeepingOrder(replicas, cluster).map(({ slot }) => slot);
  return [...unavailable, ...unready, ...kept.reverse()];
}

/** Returns the last started task of a slot whose next task can use the same data, as after a crash or during an update. */
function lastOf({ entries }: Slot, cluster: ClusterContext): Slot['entries'][number] | undefined {
  const last = entries.find(({ task }) => hasStarted(task));
  const node = last && cluster.node(last.task.nodeId);
  return node && takesNewTasks(node) ? last : undefined;
}

/**
 * Sorts replicas so that those to keep come first. Busy tasks precede idle ones. Within each group, the nodes take
 * turns, which keeps the spread even. Ties keep the tasks of permanent nodes, so that autoscaled nodes can be removed,
 * then the busier tasks, and then low slot numbers.
 */
function inKeepingOrder(replicas: readonly Replica[], cluster: ClusterContext): Replica[] {
  const isIdle = idleCheck(replicas.flatMap(({ activity }) => activity ?? []));
  const onNode = new Map<string, number>();
  const sorted = replicas
    .map((replica) => ({
      ...replica,
      idle: Number(isIdle(replica.activity)),
      connections: replica.activity?.connections ?? 0,
      cpu: Math.floor((replica.activity?.cpuCores ?? 0) / CPU_NOISE_CORES),
      pooled: Number(cluster.node(replica.nodeId)?.spec?.labels[POOL_HOST_LABEL] !== undefined),
    }))
    .sort(
      (a, b) =>
        a.idle - b.idle ||
        b.connections - a.connections ||
        b.cpu - a.cpu ||
        a.slot.number - b.slot.number,
    )
    .map((replica) => {
      const turn = (onNode.get(replica.nodeId) ?? 0) + 1;
      onNode.set(replica.nodeId, turn);
      return { ...replica, turn };
    })
    .sort((a, b) => a.idle - b.idle || a.turn - b.turn || a.pooled - b.pooled);
  // The service must survive the loss of a node, even if all its busy tasks share one.
  const elsewhere = sorted.findIndex(({ nodeId }) => nodeId !== sorted[0]?.nodeId);
  if (elsewhere > 1) sorted.splice(1, 0, ...sorted.splice(elsewhere, 1));
  return sorted;
}

/**
 * Returns a function that reports whether a task is idle. It compares the task with the least active ones, because an
 * application also has connections and uses CPU time without any work. A task that was not measured is not idle.
 */
function idleCheck(all: readonly TaskActivity[]): (activity?: TaskActivity) => boolean {
  const minCores = all.reduce((min, { cpuCores }) => Math.min(min, cpuCores), Infinity);
  const minConnections = all.reduce((min, one) => Math.min(min, one.connections ?? min), Infinity);
  return (activity) =>
    activity !== undefined &&
    activity.cpuCores <= minCores + CPU_NOISE_CORES &&
    (activity.connections ?? Infinity) <= minConnections;
}

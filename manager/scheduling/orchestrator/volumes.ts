import type {
  Node,
  Service,
  Task,
  TaskSpec,
  TaskVolumes,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { sizeOfNode } from '../../../shared/model/node/size.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { clusterMounts } from '../../../shared/model/volume/cluster-mounts.ts';
import { meets, takesNewTasks } from '../../model/nodes/node-state.ts';
import {
  hasClaim,
  isReplicated,
  isSingleNode,
  needsPlugin,
  sharingOf,
  writesTo,
} from '../../model/volumes/claims.ts';
import { setOfTask } from '../../model/volumes/locations/volume-set.ts';
import { volumesOfSource } from '../../model/volumes/volumes.ts';
import { type Tie, tieOf } from '../../safety/home.ts';
import type { ClusterContext } from './context.ts';
import type { Slot } from './draft.ts';

/**
 * Reports whether a task on an unreachable node might still use a cluster volume. Such a task is neither deleted nor
 * orphaned, because the scheduler counts the users of a volume by their tasks.
 */
export function holdsVolume({ storage }: ClusterContext, task: Task): boolean {
  return task.volumes !== undefined && storage !== undefined && hasClaim(storage, task);
}

/**
 * Reports whether a task on a down node is replaced only after a failover has deleted its claim. There is no failover
 * while the copies are connected, so a node that only lost its agent keeps its task.
 */
export function awaitsFailover({ storage }: ClusterContext, { volumes, nodeId }: Task): boolean {
  return (volumes?.attachments ?? []).some(({ volumeId }) => {
    const volume = storage?.get('volume', volumeId);
    return volume !== undefined && isReplicated(volume) && volume.replication?.primary === nodeId;
  });
}

/** Returns how a task's local volumes tie it to its node, if they do. */
export function localTie(
  { locations }: ClusterContext,
  service: Service,
  task: Task,
): Tie | undefined {
  return locations && tieOf(locations, service, task);
}

/** Reports whether the service is a CSI node plugin that has to stay on a node until its volumes are unmounted. */
export function isNeededPlugin(
  { storage }: ClusterContext,
  { spec }: Service,
  nodeId: string,
): boolean {
  return storage !== undefined && spec !== undefined && needsPlugin(storage, nodeId, spec.labels);
}

/**
 * Reports whether the volumes of a running task allow its replacement to start first. Otherwise, the replacement
 * would wait for a volume that the old task never releases.
 */
export function canOverlap(
  cluster: ClusterContext,
  service: Service,
  old: Task,
  purpose: 'update' | 'move',
): boolean {
  const { storage } = cluster;
  if (purpose === 'update' && !fitsBeside(cluster, service, old)) return false;
  if (old.volumes === undefined || storage === undefined) return true;
  const spec = service.spec?.task;
  const node = cluster.node(old.nodeId);
  const canStay =
    purpose === 'update' &&
    node !== undefined &&
    takesNewTasks(node) &&
    meets(spec?.placement?.constraints ?? [], node);
  const held = new Set(old.volumes.attachments.map(({ volumeId }) => volumeId));
  // During a paused update, a task moves with its own spec.
  const mounts = [...clusterMounts(spec), ...(purpose === 'move' ? clusterMounts(old.spec) : [])];
  return mounts.every(({ source, readOnly }) =>
    volumesOfSource(storage, source).every((volume) => {
      if (!held.has(volume.id)) return true;
      const sharing = sharingOf(volume);
      if (sharing === 'none') return false;
      if (sharing === 'onewriter' && !readOnly && writesTo(old, volume.id)) return false;
      return canStay || !isSingleNode(volume);
    }),
  );
}

/** Reports whether a replacement that is tied to the old task's node can run there beside the old task. */
function fitsBeside(cluster: ClusterContext, service: Service, old: Task): boolean {
  const { locations } = cluster;
  if (locations === undefined || setOfTask(locations, service, old) === undefined) return true;
  const { placement, resources } = service.spec?.task ?? {};
  const hasHostPort = service.spec?.endpoint?.ports.some(
    ({ publishMode, publishedPort }) => publishMode === 'host' && publishedPort !== 0,
  );
  if (hasHostPort || placement?.maxReplicasPerNode || resources?.reservations?.generic.length)
    return false;
  const tasks = [...locations.tasksOfNode(old.nodeId)].filter(isOnNode);
  return hasCapacity(cluster.node(old.nodeId), tasks, service.spec?.task);
}

/** Reports whether a node that runs `tasks` has the CPU and memory that another task reserves. */
export function hasCapacity(
  node: Node | undefined,
  tasks: readonly Task[],
  added: TaskSpec | undefined,
): boolean {
  const capacity = sizeOfNode(node?.description);
  return (['nanoCpus', 'memoryBytes'] as const).every((key) => {
    const needed = added?.resources?.reservations?.[key] ?? 0;
    const used = tasks.reduce(
      (sum, { spec }) => sum + (spec?.resources?.reservations?.[key] ?? 0),
      0,
    );
    return needed === 0 || used + needed <= capacity[key];
  });
}

/** Returns the cluster volumes that the slot last had, for the scheduler to choose them again. */
export function previousVolumes(slot: Slot, spec: TaskSpec | undefined): TaskVolumes | undefined {
  const last = slot.entries.find(({ task }) => task.volumes !== undefined)?.task;
  if (last?.volumes === undefined || clusterMounts(spec).length === 0) return undefined;
  const { attachments } = last.volumes;
  if (attachments.length === 0) return last.volumes;
  return { attachments: [], previous: attachments, previousNodeId: last.nodeId };
}

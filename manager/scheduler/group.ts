import type { Task } from '../../shared/gen/shoal/v1/objects.ts';
import { isWanted } from '../../shared/model/service/task-state.ts';
import { clusterMounts } from '../../shared/model/volume/cluster-mounts.ts';
import { needsPlugin } from '../model/claims.ts';
import { networkNeeds } from '../model/network-needs.ts';
import type { ReadView } from '../store/types.ts';
import { affinityRulesOf } from './affinity.ts';
import type { Mirror } from './mirror.ts';
import { type Group, groupKey } from './plan.ts';
import { pluginsOf } from './plugins.ts';
import { isOnNode } from './usage.ts';

/**
 * Builds a group from tasks of the same service and spec version. The first task determines the rules for all of them.
 */
export function groupOf(
  store: ReadView,
  cluster: Pick<Mirror, 'rules' | 'rulesOf'>,
  tasks: readonly [Task, ...Task[]],
): Group {
  const [first] = tasks;
  return {
    key: groupKey(first),
    serviceId: first.serviceId,
    nodeId: first.nodeId || undefined,
    plugins: pluginsOf(store, first),
    networkNeeds: networkNeeds(store, first),
    hasDriverSecrets: (first.spec?.container?.secrets ?? []).some(
      ({ secretId }) => store.get('secret', secretId)?.spec?.driver,
    ),
    imagePolicy: store.cluster()?.spec?.imagePolicy,
    neighbours: affinityRulesOf(store, cluster, first.serviceId),
    rules: cluster.rulesOf(first.serviceId),
    volumeMove: store.get('service', first.serviceId)?.volumeMove,
    heldAtVolume: new Set(tasks.filter((task) => isHeld(store, task)).map(({ id }) => id)),
    relievedNodeIds: relievedNodes(store, tasks),
    ...(clusterMounts(first.spec).length > 0 && {
      storage: store,
      isMoving: store.get('service', first.serviceId)?.moves !== undefined,
    }),
    ...(needsPlugin(store, first.nodeId, first.serviceLabels) && { isNeededPlugin: true }),
    tasks,
  };
}

/**
 * Returns the nodes that these tasks are moving away from. A start-first move places the new task while the old one
 * still runs.
 */
function relievedNodes(store: ReadView, tasks: readonly [Task, ...Task[]]): string[] {
  const moves = store.get('service', tasks[0].serviceId)?.moves;
  if (moves === undefined) return [];
  const slots = new Set(tasks.map(({ slot }) => slot));
  return moves.taskIds
    .flatMap((id) => store.get('task', id) ?? [])
    .filter((old) => slots.has(old.slot) && isOnNode(old) && isWanted(old.desiredState))
    .map(({ nodeId }) => nodeId);
}

function isHeld(store: ReadView, { volumeNodeId, serviceId, slot }: Task): boolean {
  if (volumeNodeId === undefined) return false;
  for (const other of store.tasksOfNode(volumeNodeId)) {
    const isBefore = other.serviceId === serviceId && other.slot === slot;
    if (isBefore && isOnNode(other) && !isWanted(other.desiredState)) return true;
  }
  return false;
}

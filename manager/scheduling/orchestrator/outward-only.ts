import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { clusterMounts } from '../../../shared/model/volume/cluster-mounts.ts';
import { hasLocalVolume } from '../../model/local-volume.ts';
import { placementGroupOf } from '../../model/locations/slot-volumes.ts';
import { hasReachableNode, isUnreachable, needsInbound } from '../../model/outward-only.ts';
import { placementOf } from '../../model/placement-labels.ts';
import type { ClusterContext } from './context.ts';
import { meets, takesNewTasks } from './nodes.ts';
import { restartPolicyOf } from './policy.ts';

export const UNREACHABLE_REASON = 'its node can only connect outward';

/**
 * Reports whether a task must be replaced because other nodes cannot reach it. A task stays if it can have data on its
 * node, if it would not be restarted, or if its constraints match no available node that is reachable.
 */
export function leavesUnreachableNode(
  { locations: view, node }: ClusterContext,
  service: Service,
  task: Task,
): boolean {
  if (view === undefined || !isUnreachable(node(task.nodeId))) return false;
  if (task.jobIteration !== undefined || restartPolicyOf(task).condition === 'none') return false;
  if (isTiedToNode(service, task) || !needsInbound(view, service, task)) return false;
  const constraints = service.spec?.task?.placement?.constraints ?? [];
  return hasReachableNode(view, (other) => takesNewTasks(other) && meets(constraints, other));
}

function isTiedToNode(service: Service, { spec }: Task): boolean {
  const isCache = placementOf(service.spec?.labels ?? {})?.volume === 'ignore';
  return (
    (hasLocalVolume(spec) && !isCache) ||
    clusterMounts(spec).length > 0 ||
    placementGroupOf(service) !== undefined ||
    (spec?.container?.mounts ?? []).some(({ type, readOnly }) => type === 'bind' && !readOnly)
  );
}

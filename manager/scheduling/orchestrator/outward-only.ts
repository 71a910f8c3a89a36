import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { restartPolicyOf } from '../../../shared/model/service/restart-policy.ts';
import { meets, takesNewTasks } from '../../model/nodes/node-state.ts';
import { hasReachableNode, isUnreachable, needsInbound } from '../../model/nodes/outward-only.ts';
import { hasData } from '../../model/volumes/task-data.ts';
import type { ClusterContext } from './context.ts';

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
  if (hasData(service, task.spec) || !needsInbound(view, service, task)) return false;
  const constraints = service.spec?.task?.placement?.constraints ?? [];
  return hasReachableNode(view, (other) => takesNewTasks(other) && meets(constraints, other));
}

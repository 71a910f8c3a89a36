import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { takesTraffic } from '../../model/nodes/items.ts';
import { closedPortsOf, listensOnNoRoute } from '../../model/routes/route-readiness.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import type { ReadView } from '../../store/types.ts';

/** Returns the tasks that receive the requests of a route or a published port. */
export function backendsOf(
  view: ReadView,
  { id }: Service,
  { port }: Readonly<{ port: number }>,
): Task[] {
  return replicaTasks(view, id).filter(
    (task) =>
      isWanted(task.desiredState) &&
      task.status?.state === TaskState.RUNNING &&
      task.status.healthy &&
      takesTraffic(view.get('node', task.nodeId)) &&
      !listensOnNoRoute(task) &&
      !closedPortsOf(task).includes(port),
  );
}

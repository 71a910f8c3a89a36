import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { closedPortsOf } from '../../../shared/model/service/readiness.ts';
import { getsTraffic } from '../../../shared/model/serving/serving.ts';
import { takesTraffic } from '../../model/nodes/items.ts';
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
      getsTraffic(task) &&
      takesTraffic(view.get('node', task.nodeId)) &&
      !closedPortsOf(task).includes(port),
  );
}

// Disk pressure keeps new tasks off a node. These rules keep it from also ending the services that already depend on the node.
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { CRON_SCHEDULE_LABEL } from '../../../shared/labels/names.ts';
import { newestFirst } from '../../../shared/model/service/task-order.ts';
import { replicaTasks, slotIdOf } from '../../model/services/replica-tasks.ts';
import { hasStarted, isActive } from '../../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../../store/types.ts';

/** Reports whether a task can start beside its data despite disk pressure. A scheduled job, such as a dump, could fill the disk. */
export function startsUnderPressure({ serviceLabels }: Task): boolean {
  return serviceLabels[CRON_SCHEDULE_LABEL] === undefined;
}

/**
 * Returns the nodes under disk pressure on which tasks of one service would only restart, by task id. The last task of the slot
 * has stopped there and had the same image, so the start needs no download.
 */
export function restartNodes(view: ReadView, tasks: readonly Task[]): Map<string, string> {
  const successors = tasks.filter((task) => (task.sequence ?? 0) > 1 && startsUnderPressure(task));
  if (successors[0] === undefined) return new Map();
  const started = replicaTasks(view, successors[0].serviceId).filter(hasStarted);
  const slots = Map.groupBy(started, slotIdOf);
  return new Map(
    successors.flatMap((task) => {
      const [last] = slots.get(slotIdOf(task))?.sort(newestFirst) ?? [];
      const isRestart =
        last !== undefined &&
        !isActive(last) &&
        last.spec?.container?.image === task.spec?.container?.image;
      return isRestart && view.get('node', last.nodeId)?.description?.diskPressure
        ? [[task.id, last.nodeId] as const]
        : [];
    }),
  );
}

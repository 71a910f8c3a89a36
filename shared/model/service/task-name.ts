import type { Task } from '../../gen/shoal/v1/objects.ts';
import { shownSlot } from '../jobs/jobs.ts';
import { stepName } from './one-off.ts';

type Named = Pick<Task, 'id' | 'serviceName' | 'slot' | 'nodeId' | 'jobIteration' | 'preStart'>;

/** Returns Docker's name for a task and its container: `web.3.ID`, or `web.NODE.ID` for a global service. */
export function taskName(task: Named): string {
  return `${slotName(task)}.${task.id}`;
}

/** Returns the name that `docker service ps` prints, such as `web.3`, or `web.pre-start-1` for a step. */
export function slotName(task: Omit<Named, 'id'>): string {
  return `${task.serviceName}.${task.preStart ? stepName(task.preStart.step) : slotText(task)}`;
}

/** Returns the slot number of a task, or the node ID for a task of a global service. */
export function slotText(task: Pick<Named, 'slot' | 'nodeId' | 'jobIteration'>): string {
  return task.slot > 0 ? String(shownSlot(task)) : task.nodeId;
}

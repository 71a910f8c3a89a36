import type { Task } from '../../gen/shoal/v1/objects.ts';
import type { Conversion } from '../types.ts';

/**
 * Managers before 0.3.0 did not number the tasks of a slot, so creation times ordered those tasks. Such a task gets the
 * highest number among the earlier tasks of its slot, because the creation time still orders equal numbers. If none of
 * those tasks has a number, the absent field already sorts the task before all numbered ones.
 */
export const TASK_SEQUENCE: Conversion<'task'> = {
  table: 'task',
  convert(task, stored) {
    if (task.sequence !== undefined || task.serviceId === '') return task;
    let sequence = 0;
    for (const other of stored.tasksOfService(task.serviceId)) {
      if (other.sequence !== undefined && precedes(other, task))
        sequence = Math.max(sequence, other.sequence);
    }
    return sequence === 0 ? task : { ...task, sequence };
  },
};

function precedes(a: Task, b: Task): boolean {
  const isSameSlot = a.slot === b.slot && (a.slot > 0 || a.nodeId === b.nodeId);
  const isEarlier = (a.meta?.createdAtMs ?? 0) < (b.meta?.createdAtMs ?? 0);
  return isSameSlot && isEarlier && Boolean(a.preStart) === Boolean(b.preStart);
}

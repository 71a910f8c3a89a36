// The actions that start and stop tasks. The writer accepts a stop only with an approval from `safety/stop.ts`.
import { type Task, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import { stopFields } from '../../shared/reasons/write.ts';
import { updateAction } from './tables.ts';

/** Advances a task's desired state. It never conflicts, because a state that is not later is ignored. */
export function taskDesiredStateAction(taskId: string, desiredState: TaskState): StoreAction {
  return { action: { $case: 'taskDesiredState', value: { taskId, desiredState } } };
}

/** Stops a task and records why. It is a versioned update, so the write fails if the task has just terminated. */
export function taskStopAction(task: Task, reason: Reason): StoreAction {
  return updateAction('task', { ...task, desiredState: TaskState.SHUTDOWN, ...stopFields(reason) });
}

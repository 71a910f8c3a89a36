import { type Task, TaskState } from '../../gen/shoal/v1/objects.ts';
import { runsToCompletion } from '../jobs/jobs.ts';
import { isBetweenRuns } from './restart-policy.ts';

/**
 * Returns the desired state as Docker reports it, which is COMPLETE for the task of a job or of a `pre_start` step.
 * While the task has work to do, the stored state is RUNNING, so that nodes treat it like any other task.
 */
export function shownDesiredState(
  task: Pick<Task, 'desiredState' | 'jobIteration' | 'preStart' | 'status'>,
): TaskState {
  const { desiredState } = task;
  // Swarm's replacement of a failed task has this state during its restart delay.
  if (desiredState === TaskState.RUNNING && isBetweenRuns(task)) return TaskState.READY;
  return runsToCompletion(task) && desiredState === TaskState.RUNNING
    ? TaskState.COMPLETE
    : desiredState;
}

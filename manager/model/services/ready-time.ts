import { TaskState, type TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import { restartsOf } from '../../../shared/model/service/restart-policy.ts';
import { isTerminal } from '../../../shared/model/service/task-state.ts';

/** Adds the time at which a task first became ready to a status from its agent, for as long as the task runs or restarts. `stored` is the status before it. */
export function withReadyTime(status: TaskStatus, stored: TaskStatus | undefined): TaskStatus {
  const isRestarted = restartsOf(status) > 0 && !isTerminal(status.state);
  if (status.state !== TaskState.RUNNING && !isRestarted) return status;
  const readyAtMs = stored?.readyAtMs ?? (status.healthy ? status.atMs : undefined);
  return readyAtMs === undefined ? status : { ...status, readyAtMs };
}

import { TaskState, type TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';

/** Adds the time at which a running task first became ready to a status from its agent. `stored` is the status before it. */
export function withReadyTime(status: TaskStatus, stored: TaskStatus | undefined): TaskStatus {
  if (status.state !== TaskState.RUNNING) return status;
  const readyAtMs = stored?.readyAtMs ?? (status.healthy ? status.atMs : undefined);
  return readyAtMs === undefined ? status : { ...status, readyAtMs };
}

import { type Task, TaskState } from '../../gen/shoal/v1/objects.ts';

/** The time for which a task counts as starting. Many programs need more memory then than afterwards. */
export const SETTLING_MS = 60_000;

/** Reports whether a task has been running without a change of its status for a duration. */
export function hasRunFor({ status }: Task, durationMs: number, nowMs: number): boolean {
  return status?.state === TaskState.RUNNING && nowMs - status.atMs >= durationMs;
}

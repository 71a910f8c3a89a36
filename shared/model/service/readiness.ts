// The readiness of a task without a health check, as far as both agents and managers depend on it.
import type { Task } from '../../gen/shoal/v1/objects.ts';

/** Maximum time from the start of a task until it is ready, if it is expected to listen and respond. */
export const MAX_STARTUP_MS = 90_000;

/** Reports whether a task has listened on a TCP port. */
export function hasListened({ status }: Task): boolean {
  return (status?.listeners?.ports.length ?? 0) > 0;
}

/** Reports whether a task is expected to respond, and has not done so yet. */
export function isUnresponsive({ status }: Task): boolean {
  return status?.listeners?.unresponsive === true;
}

/** Reports whether the agent is keeping a task unready until it responds, without a time limit. */
export function isHeldUnready(task: Task): boolean {
  return task.mustRespond === true && awaitsResponse(task);
}

/** Reports whether the agent is keeping a task unready until it responds, or was doing so when the task exited. */
export function awaitsResponse(task: Task): boolean {
  return isUnresponsive(task) && !task.status?.healthy;
}

// Derives from a task's status whether the task serves. The orchestrator, the nodes and the releases all use this state.
import { type Task, TaskState } from '../../gen/shoal/v1/objects.ts';
import { AVAILABILITY_GROUP_LABEL } from '../../labels/names.ts';
import { routePorts } from '../http/routes.ts';
import { routesOfTask } from '../http/service-routes.ts';
import { hasComposeLifecycle } from '../service/lifecycle.ts';
import { isPreStart } from '../service/pre-start.ts';
import { closedPortsOf, errorStatusOf, hasListened, isUnresponsive } from '../service/readiness.ts';
import { isWanted } from '../service/task-state.ts';

export type Serving =
  /** The task does not run, is being stopped, or is no replica. */
  | 'down'
  /** The task runs, but is not ready. */
  | 'starting'
  /** The task returns a server error where the previous version did not. */
  | 'failing'
  /** The task is ready, but listens on none of the ports of its routes. */
  | 'closed'
  /** The task is ready, because the wait for its first response has timed out. */
  | 'unresponsive'
  /** The task is ready, and has not opened any port. */
  | 'silent'
  | 'serving';

export function servingOf(task: Task): Serving {
  const { status } = task;
  if (status?.state !== TaskState.RUNNING || !isWanted(task.desiredState) || isPreStart(task))
    return 'down';
  if (errorStatusOf(task) !== undefined) return 'failing';
  if (!status.healthy) return 'starting';
  if (listensOnNoRoute(task)) return 'closed';
  if (isUnresponsive(task)) return 'unresponsive';
  return status.silent ? 'silent' : 'serving';
}

/** Reports whether a task does all that is expected of it. A task without a port does so once it is ready. */
export function serves(task: Task): boolean {
  const state = servingOf(task);
  return state === 'serving' || state === 'silent';
}

/** Reports whether a task gets traffic. That includes a task that does not serve, once its node has stopped waiting. */
export function getsTraffic(task: Task): boolean {
  return endpointStateOf(task) === 'ready' && !listensOnNoRoute(task);
}

/** Returns the state of a task's endpoints, or undefined if the task must not be found. */
export function endpointStateOf(task: Task): 'ready' | 'starting' | undefined {
  if (servingOf(task) !== 'down') return task.status?.healthy ? 'ready' : 'starting';
  const { desiredState, status, serviceLabels: labels } = task;
  if (status?.state !== TaskState.STARTING || !isWanted(desiredState) || isPreStart(task))
    return undefined;
  // A health check can need a quorum of a group, or another Compose service that initializes the task. Those must find
  // the task before the check passes.
  return AVAILABILITY_GROUP_LABEL in labels || hasComposeLifecycle(labels) ? 'starting' : undefined;
}

/** Reports whether a task serves, or did so before it stopped. */
export function hasServed(task: Task): boolean {
  const { status } = task;
  // The status of a task that has exited lacks the time at which it became ready.
  const wasReady = status?.healthy || status?.readyAtMs !== undefined || hasListened(task);
  return wasReady && !isUnresponsive(task) && !listensOnNoRoute(task);
}

export function listensOnNoRoute(task: Task): boolean {
  const closed = closedPortsOf(task);
  return closed.length > 0 && routePorts(routesOfTask(task)).every((port) => closed.includes(port));
}

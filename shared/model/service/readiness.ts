// Derives from a task's status whether the task serves. The orchestrator, the nodes and the releases all use this state.
import { type Task, TaskState, type Trial } from '../../gen/shoal/v1/objects.ts';
import { routePorts } from '../http/routes.ts';
import { routesOfTask } from '../http/service-routes.ts';
import { isPreStart } from './pre-start.ts';
import { isWanted } from './task-state.ts';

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

/** Maximum time from the start of a task until it is ready, if it is expected to listen and respond. */
export const MAX_STARTUP_MS = 90_000;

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

/** Returns the HTTP status with which a task fails its trial. */
export function errorStatusOf({ status }: Task): number | undefined {
  return status?.listeners?.errorStatus;
}

/** Returns the ports of a task's routes on which the task does not listen. */
export function closedPortsOf({ status }: Task): readonly number[] {
  return status?.closedPorts?.ports ?? [];
}

/** Returns the closed ports of a task's routes or, if it has none and listens on no published port, the targets of those. */
export function missingPortsOf({ status }: Task): readonly number[] {
  return (status?.closedPorts ?? status?.closedTargets)?.ports ?? [];
}

export function listensOnNoRoute(task: Task): boolean {
  const closed = closedPortsOf(task);
  return closed.length > 0 && routePorts(routesOfTask(task)).every((port) => closed.includes(port));
}

/** Reports whether a task has listened on a TCP port. */
export function hasListened({ status }: Task): boolean {
  return (status?.listeners?.ports.length ?? 0) > 0;
}

/** Reports whether a task has opened no port within its wait, and cannot be importing data either. */
export function isKnownSilent({ status }: Task): boolean {
  return status?.silent === true && !status.importing;
}

export function hasListenedOn({ status }: Task, port: number): boolean {
  return status?.listeners?.ports.includes(port) === true;
}

/** Reports whether a required port of a task is closed, while the task listens on another port or only on localhost. */
export function listensElsewhere({ status }: Task): boolean {
  return (status?.closedPorts ?? status?.closedTargets)?.listensElsewhere === true;
}

/** Reports whether a task serves, or did so before it stopped. */
export function hasServed(task: Task): boolean {
  const { status } = task;
  // The status of a task that has exited lacks the time at which it became ready.
  const wasReady = status?.healthy || status?.readyAtMs !== undefined || hasListened(task);
  return wasReady && !isUnresponsive(task) && !listensOnNoRoute(task);
}

/** Returns the trial that a task sets for the next version. */
export function achievementsOf(task: Task): Trial {
  return {
    workingPorts: task.status?.listeners?.working?.ports ?? [],
    hasOpenTarget: task.ports.some(({ targetPort }) => hasListenedOn(task, targetPort)),
  };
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

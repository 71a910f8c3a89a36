// Reads what a task's node has reported about its ports. `../serving/serving.ts` combines these facts into one state.
import type { Task, Trial } from '../../gen/shoal/v1/objects.ts';

/** Maximum time from the start of a task until it is ready, if it is expected to listen and respond. */
export const MAX_STARTUP_MS = 90_000;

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

import { type Task, TaskState } from '../../gen/shoal/v1/objects.ts';

/** The task states with their Docker names, in lifecycle order. */
const NAMES: readonly (readonly [TaskState, string])[] = [
  [TaskState.NEW, 'new'],
  [TaskState.PENDING, 'pending'],
  [TaskState.ASSIGNED, 'assigned'],
  [TaskState.ACCEPTED, 'accepted'],
  [TaskState.PREPARING, 'preparing'],
  [TaskState.READY, 'ready'],
  [TaskState.STARTING, 'starting'],
  [TaskState.RUNNING, 'running'],
  [TaskState.COMPLETE, 'complete'],
  [TaskState.SHUTDOWN, 'shutdown'],
  [TaskState.FAILED, 'failed'],
  [TaskState.REJECTED, 'rejected'],
  [TaskState.REMOVE, 'remove'],
  [TaskState.ORPHANED, 'orphaned'],
];

const NAME_BY_STATE = new Map<number, string>(NAMES);

/** Returns Docker's lowercase name for a state, or the number if this version does not define the state. */
export function taskStateName(state: TaskState): string {
  return NAME_BY_STATE.get(state) ?? String(state);
}

/** Reports whether a state is final, which means that the task's process has exited or will never start. */
export function isTerminal(state: TaskState): boolean {
  return state > TaskState.RUNNING;
}

/** Reports whether a desired state still calls for the task to run, as opposed to being stopped or removed. */
export function isWanted(desired: TaskState): boolean {
  return desired <= TaskState.RUNNING;
}

/** Reports whether the task is assigned and has not terminated, so it may be running on its node. */
export function isOnNode({ status }: Task): boolean {
  const state = status?.state ?? TaskState.NEW;
  return state >= TaskState.ASSIGNED && !isTerminal(state);
}

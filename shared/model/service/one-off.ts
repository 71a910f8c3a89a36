// A one-off task runs the command of `shoal run`. It is stored as step 0 of its service, so that every rule for the tasks
// of `pre_start` steps applies to it.

import type { Task } from '../../gen/shoal/v1/objects.ts';

export const ONE_OFF_STEP = 0;

/** The leader removes a one-off task whose client has not renewed it for this long. */
export const ONE_OFF_LEASE_MS = 60_000;

export function isOneOff(task: Pick<Task, 'preStart'>): boolean {
  return task.preStart?.step === ONE_OFF_STEP;
}

/** Returns what stands for the slot in the name of a step's task, such as `pre-start-1`, or `run` for a one-off task. */
export function stepName(step: number): string {
  return step === ONE_OFF_STEP ? 'run' : `pre-start-${step}`;
}

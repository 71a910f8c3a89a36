// A one-off task runs the command of `shoal run`. It is stored as step 0 of its service, so that every rule for the tasks
// of `pre_start` steps applies to it.

/** The part of a task that this file reads. The dashboard uses the file, so it cannot import the generated type. */
type StepTask = Readonly<{ preStart?: Readonly<{ step: number }> | undefined }>;

export const ONE_OFF_STEP = 0;

/** The leader removes a one-off task whose client has not renewed it for this long. */
export const ONE_OFF_LEASE_MS = 60_000;

export function isOneOff(task: StepTask): boolean {
  return task.preStart?.step === ONE_OFF_STEP;
}

/** Returns what stands for the slot in the name of a step's task, such as `pre-start-1`, or `run` for a one-off task. */
export function stepName(step: number): string {
  return step === ONE_OFF_STEP ? 'run' : `pre-start-${step}`;
}

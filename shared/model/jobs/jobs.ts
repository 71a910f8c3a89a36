import type { Service, ServiceSpec, Task } from '../../gen/shoal/v1/objects.ts';

/** Reports whether a service is a job, whose tasks run to completion. */
export function isJob(spec: Pick<ServiceSpec, 'mode'> | undefined): boolean {
  return spec?.mode?.$case === 'replicatedJob' || spec?.mode?.$case === 'globalJob';
}

/** Returns the zero-based number of the job's current run, or undefined if the service is not a job. */
export function jobIterationOf({
  spec,
  specVersion,
}: Pick<Service, 'spec' | 'specVersion'>): number | undefined {
  return isJob(spec) ? Math.max(0, specVersion - 1) : undefined;
}

/** Reports whether a task is meant to exit, because it belongs to a job or runs a `pre_start` step. */
export function runsToCompletion({
  jobIteration,
  preStart,
}: Pick<Task, 'jobIteration' | 'preStart'>): boolean {
  return (jobIteration ?? preStart) !== undefined;
}

/** Returns the slot number as Docker reports it. Slots start at 1 for services and at 0 for jobs. */
export function shownSlot({ slot, jobIteration }: Pick<Task, 'slot' | 'jobIteration'>): number {
  return jobIteration === undefined ? slot : slot - 1;
}

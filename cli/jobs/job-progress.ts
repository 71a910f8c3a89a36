import type { ServiceJson } from '../../shared/docker/api/swarm.ts';

const MODES = {
  Replicated: 'replicated',
  Global: 'global',
  ReplicatedJob: 'replicated job',
  GlobalJob: 'global job',
} as const;

/** Returns the name of the service's mode, as `docker service ls` prints it. */
export function modeText({ Spec }: ServiceJson): string {
  const keys = Object.keys(MODES) as (keyof typeof MODES)[];
  return MODES[keys.find((key) => Spec.Mode[key] !== undefined) ?? 'Replicated'];
}

/** Returns the completed and total task counts of a job, or undefined if the service is not a job. */
export function completions(service: ServiceJson): { done: number; total: number } | undefined {
  const { Mode } = service.Spec;
  const { CompletedTasks: done = 0, DesiredTasks: desired = 0 } = service.ServiceStatus ?? {};
  if (Mode.ReplicatedJob !== undefined) {
    return { done, total: Mode.ReplicatedJob.TotalCompletions ?? 1 };
  }
  return Mode.GlobalJob === undefined ? undefined : { done, total: done + desired };
}

/** Formats the replica count, such as `3/5` for a service or `2/2 (3/5 completed)` for a job. */
export function replicasText(service: ServiceJson): string {
  const { RunningTasks = '?', DesiredTasks = '?' } = service.ServiceStatus ?? {};
  const job = completions(service);
  const completed = job === undefined ? '' : ` (${job.done}/${job.total} completed)`;
  return `${RunningTasks}/${DesiredTasks}${completed}`;
}

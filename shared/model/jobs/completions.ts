import type { ServiceJson } from '../../docker/api/swarm.ts';

/** Returns the completed and total task counts of a job, or undefined if the service is not a job. */
export function completions(service: ServiceJson): { done: number; total: number } | undefined {
  const { Mode } = service.Spec;
  const { CompletedTasks: done = 0, DesiredTasks: desired = 0 } = service.ServiceStatus ?? {};
  if (Mode.ReplicatedJob !== undefined) {
    return { done, total: Mode.ReplicatedJob.TotalCompletions ?? 1 };
  }
  return Mode.GlobalJob === undefined ? undefined : { done, total: done + desired };
}

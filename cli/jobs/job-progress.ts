import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { completions } from '../../shared/model/jobs/completions.ts';
import { expectedTasks } from '../../shared/model/service/expected-tasks.ts';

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

/** Formats the replica count, such as `3/5` for a service or `2/2 (3/5 completed)` for a job. */
export function replicasText(service: ServiceJson): string {
  const { RunningTasks = '?', DesiredTasks = '?' } = service.ServiceStatus ?? {};
  const job = completions(service);
  const counts = `${RunningTasks}/${DesiredTasks}`;
  if (job !== undefined) return `${counts} (${job.done}/${job.total} completed)`;
  const finished = (service.ServiceStatus?.DesiredTasks ?? 0) - expectedTasks(service);
  return finished > 0 ? `${counts} (${finished} completed)` : counts;
}

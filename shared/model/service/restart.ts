// Decides which services a restart can include. A restart is a forced update.
import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { ServiceJson } from '../../docker/api/swarm.ts';
import { nextForceUpdate } from '../../json/integers.ts';
import { expectedTasks } from './expected-tasks.ts';

const UNFINISHED = ['updating', 'paused', 'rollback_started', 'rollback_paused'];

/** Returns a spec that replaces all tasks or runs a job again, like `docker service update --force`. */
export function withForceUpdate(spec: ServiceSpecJson): ServiceSpecJson {
  const { TaskTemplate } = spec;
  const ForceUpdate = nextForceUpdate(TaskTemplate.ForceUpdate);
  return { ...spec, TaskTemplate: { ...TaskTemplate, ForceUpdate } };
}

function isJobService({ Spec }: ServiceJson): boolean {
  return (Spec.Mode.ReplicatedJob ?? Spec.Mode.GlobalJob) !== undefined;
}

/**
 * Returns the services that the restart of a whole stack includes. Jobs and finished services, such as a migration, do
 * not run again. The oldest service is first.
 */
export function longRunning(services: readonly ServiceJson[]): ServiceJson[] {
  const createdAtMs = ({ CreatedAt = '' }: ServiceJson) => Date.parse(CreatedAt);
  return services
    .filter((service) => !isJobService(service) && expectedTasks(service) > 0)
    .sort((a, b) => createdAtMs(a) - createdAtMs(b));
}

/** Returns why a service cannot be restarted, if it cannot. */
export function restartRefusal(service: ServiceJson): string | undefined {
  const { Spec, PreviousSpec, UpdateStatus, PreStartStatus } = service;
  const { Name, Mode } = Spec;
  if (Mode.Replicated?.Replicas === 0) return `it has no replicas`;
  const state = UpdateStatus?.State ?? '';
  if (isJobService(service) || !UNFINISHED.includes(state)) return undefined;
  // A forced update would give all replicas the new version, repeat a failed step, and replace the rollback target.
  if (PreStartStatus === undefined && PreviousSpec && tasksOf(PreviousSpec) === tasksOf(Spec))
    return undefined;
  if (state === 'rollback_started') return 'it is being rolled back: wait for the rollback';
  if (state === 'rollback_paused')
    return `its rollback is paused: continue it with "shoal rollout resume ${Name}", or deploy a version that works`;
  return state === 'paused'
    ? `its update is paused: continue it with "shoal rollout resume ${Name}", or undo it with "shoal rollout abort ${Name}"`
    : `it is being updated: wait for the update, or undo it with "shoal rollout abort ${Name}"`;
}

function tasksOf({ TaskTemplate }: ServiceSpecJson): string {
  return JSON.stringify({ ...TaskTemplate, ForceUpdate: 0 });
}

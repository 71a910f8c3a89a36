import type { ServiceJson } from '../../docker/api/swarm.ts';
import { completions } from '../jobs/completions.ts';
import { isServerSpec, restartCondition } from './lifecycle.ts';

/**
 * Returns how many tasks of a service should be running now. Unlike `DesiredTasks`, it excludes the replicas that have
 * finished and do not restart. A job lacks no tasks between its runs or after its last one.
 */
export function expectedTasks(service: ServiceJson): number {
  const { Spec, ServiceStatus } = service;
  const { RunningTasks = 0, DesiredTasks = 0, CompletedTasks = 0 } = ServiceStatus ?? {};
  if (completions(service) !== undefined) return RunningTasks;
  const given = Spec.TaskTemplate.RestartPolicy?.Condition;
  const condition = restartCondition(given, false, Spec.Labels, Spec.EndpointSpec?.Ports);
  if (condition === 'any' || isServerSpec(Spec)) return DesiredTasks;
  return Math.max(Math.min(RunningTasks, DesiredTasks), DesiredTasks - CompletedTasks);
}

import type { ServiceJson, TaskJson } from '../../docker/api/swarm.ts';
import { nsToMs } from '../../docker/units.ts';
import { completions } from '../../model/jobs/completions.ts';
import { replicasOfJson } from '../../model/replica/json.ts';
import { taskJsonReason, updateJsonReason } from '../../reasons/read.ts';
import { type ServiceState, serviceState } from './service-state.ts';

/**
 * Computes the progress of a service from the Engine API's JSON. `tasks` can also contain those of other services, but
 * none of an earlier spec. `hasWorked` is whether the spec is known to have worked before.
 */
export function stateOfJson(
  service: ServiceJson,
  tasks: readonly TaskJson[],
  hasWorked = false,
): ServiceState {
  const { Spec, ServiceStatus, UpdateStatus, PreStartStatus } = service;
  const own = tasks.filter(({ ServiceID }) => ServiceID === service.ID);
  const step = own.find(({ ID }) => ID === PreStartStatus?.TaskID);
  const { Command = [], Args = [] } = Spec.TaskTemplate.ContainerSpec ?? {};
  const facts = {
    name: Spec.Name,
    labels: Spec.Labels ?? {},
    replicas: Spec.Mode.Replicated?.Replicas,
    job: completions(service),
    runningTasks: ServiceStatus?.RunningTasks,
    desiredTasks: ServiceStatus?.DesiredTasks ?? 0,
    maxAttempts: Spec.TaskTemplate.RestartPolicy?.MaxAttempts ?? 0,
    monitorMs: nsToMs(Spec.UpdateConfig?.Monitor ?? 0),
    targetPorts: (Spec.EndpointSpec?.Ports ?? []).flatMap(({ TargetPort }) => TargetPort ?? []),
    update: {
      state: UpdateStatus?.State ?? '',
      message: UpdateStatus?.Message ?? '',
      reason: updateJsonReason(UpdateStatus),
    },
    steps: PreStartStatus && {
      failedTaskId: PreStartStatus.Failed ? PreStartStatus.TaskID : undefined,
      reason: step && taskJsonReason(step.Status),
    },
    hasCommand: Command.length + Args.length > 0,
    // A task that restarts in its container has the new spec before it stops, so only the update shows its progress.
    isProven: hasWorked && !['updating', 'rollback_started'].includes(UpdateStatus?.State ?? ''),
  };
  return serviceState(facts, replicasOfJson(Spec, own));
}

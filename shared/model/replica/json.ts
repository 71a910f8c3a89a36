// Reads replicas from the Engine API's JSON. It shows only whether a task has ever been ready, and neither the health check
// of the task's image nor the state of its node.
import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { TaskJson } from '../../docker/api/swarm.ts';
import { nsToMs } from '../../docker/units.ts';
import { taskJsonReason } from '../../reasons/read.ts';
import { hasHealthcheck, isServerSpec, restartCondition } from '../service/lifecycle.ts';
import { type Replica, replicasIn } from './replica.ts';
import { hasClients, type TaskFacts } from './task.ts';

/** Returns the replicas of a service. `waits` has the conditions for which other services wait, if they are known. */
export function replicasOfJson(
  spec: ServiceSpecJson,
  tasks: readonly TaskJson[],
  waits: readonly string[] = [],
): Replica[] {
  const { Labels, Mode, TaskTemplate, EndpointSpec } = spec;
  const { RestartPolicy: policy = {}, ContainerSpec: container = {} } = TaskTemplate;
  const isJob = Mode.ReplicatedJob !== undefined || Mode.GlobalJob !== undefined;
  const ofService = {
    restart: {
      condition: restartCondition(policy.Condition, isJob, Labels, EndpointSpec?.Ports),
      delayMs: policy.Delay === undefined ? undefined : nsToMs(policy.Delay),
      maxAttempts: policy.MaxAttempts ?? 0,
    },
    hasClients: hasClients(Labels, EndpointSpec?.Ports),
    isUnchecked: !hasHealthcheck(container),
    mountTargets: (container.Mounts ?? []).flatMap(({ Target }) => Target || []),
  };
  const facts = tasks.map((task): TaskFacts => {
    const { Slot, DesiredState, Status } = task;
    const statusAtMs = Date.parse(Status.Timestamp) || 0;
    const createdAtMs = Date.parse(task.CreatedAt ?? '') || 0;
    const reason = taskJsonReason(Status);
    return {
      ...ofService,
      id: task.ID,
      // The API numbers the slots of a job from 0.
      slot: Slot === undefined ? 0 : Slot + Number(Mode.ReplicatedJob !== undefined),
      nodeId: task.NodeID ?? '',
      isStep: task.PreStartStep !== undefined,
      state: Status.State,
      isWanted: DesiredState !== 'shutdown' && DesiredState !== 'remove',
      isRemoved: DesiredState === 'remove',
      isHeldBack: DesiredState === 'ready',
      isHealthy: Status.ReadyAt !== undefined,
      error: Status.Err ?? '',
      reason,
      awaitsResponse: reason?.code === 'awaits-response',
      createdAtMs,
      statusAtMs,
      lifetimeMs: createdAtMs && statusAtMs - createdAtMs - (ofService.restart.delayMs ?? 0),
      hasTty: task.Spec.ContainerSpec?.TTY === true,
      closedPorts: closedOf(Status.ClosedPorts),
      closedTargets: closedOf(Status.ClosedTargets),
    };
  });
  return replicasIn(facts, {
    newestFirst: (a, b) => b.createdAtMs - a.createdAtMs || b.statusAtMs - a.statusAtMs,
    isServer: () => isServerSpec(spec, waits),
  });
}

function closedOf(json: TaskJson['Status']['ClosedPorts']): TaskFacts['closedPorts'] {
  return json && { ports: json.Ports, listensElsewhere: json.ListensElsewhere };
}

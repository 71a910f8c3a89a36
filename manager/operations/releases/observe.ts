import { closedPortFields } from '../../../shared/docker/api/closed-ports.ts';
import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import {
  type ReleaseService,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { shownDesiredState } from '../../../shared/model/jobs/jobs.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { serviceState } from '../../../shared/project/deploy/service-state.ts';
import { countTasks } from '../../api/control/reads/list.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { isUpToDate } from '../../model/services/spec-change.ts';
import type { ReadView } from '../../store/types.ts';
import { placementObstacle, unplacedTask } from './placement.ts';
import type { ObservedService } from './step.ts';

const STATE_NAMES = new Map<TaskState, string>(
  Object.entries(TaskState).map(([name, state]) => [state, name.toLowerCase()]),
);

/** Returns the state of a release's service, computed by the same rules as in a client. */
export function observe(
  view: ReadView,
  { serviceId }: ReleaseService,
): ObservedService | undefined {
  const service = view.get('service', serviceId);
  if (service === undefined) return undefined;
  const all = replicaTasks(view, serviceId);
  const tasks = all.filter((task) => isUpToDate(task, service));
  const replaced = all.filter(({ specVersion }) => specVersion === service.specVersion - 1);
  const { spec, updateStatus } = service;
  const unplaced = unplacedTask(view, service);
  return {
    ...serviceState(shownService(view, service), tasks.map(shownTask), replaced.map(shownTask)),
    ...(unplaced && { findObstacle: () => placementObstacle(view, unplaced) }),
    isHeld: updateStatus?.heldBy !== undefined && updateStatus.state.endsWith('paused'),
    lacksTasks: spec?.mode?.$case === 'global' && tasks.length === 0,
  };
}

/** Returns the fields of the Engine API's JSON that `serviceState` reads. */
function shownService(view: ReadView, service: Service): ServiceJson {
  const { id, spec, updateStatus, preStart } = service;
  const { runningTasks, desiredTasks, completedTasks } = countTasks(view, service);
  const restart = spec?.task?.restart;
  const RestartPolicy = {
    Condition: restart?.condition || 'any',
    MaxAttempts: restart?.maxAttempts ?? 0,
  };
  const Mounts = (spec?.task?.container?.mounts ?? []).map(({ target }) => ({ Target: target }));
  return {
    ID: id,
    Version: { Index: service.meta?.version ?? 0 },
    Spec: {
      Name: spec?.name ?? '',
      Labels: spec?.labels ?? {},
      Mode: shownMode(service),
      TaskTemplate: { RestartPolicy, ContainerSpec: { Image: '', Mounts } },
      UpdateConfig: { Monitor: spec?.update?.monitorNs ?? 0 },
      EndpointSpec: {
        Ports: (spec?.endpoint?.ports ?? []).map(({ targetPort }) => ({ TargetPort: targetPort })),
      },
    },
    ...(updateStatus && {
      UpdateStatus: { State: updateStatus.state, Message: updateStatus.message },
    }),
    ...(preStart && {
      PreStartStatus: {
        Completed: preStart.completed,
        Failed: preStart.failed,
        ...(view.get('task', preStart.taskId) && { TaskID: preStart.taskId }),
      },
    }),
    ServiceStatus: {
      RunningTasks: runningTasks,
      DesiredTasks: desiredTasks,
      CompletedTasks: completedTasks,
    },
  };
}

function shownMode({ spec }: Service): ServiceSpecJson['Mode'] {
  const mode = spec?.mode;
  if (mode?.$case === 'global') return { Global: {} };
  if (mode?.$case === 'globalJob') return { GlobalJob: {} };
  if (mode?.$case !== 'replicatedJob') return { Replicated: { Replicas: replicasOf(spec) ?? 1 } };
  return { ReplicatedJob: { TotalCompletions: mode.value.totalCompletions ?? 1 } };
}

function shownTask(task: Task): TaskJson {
  const { state = TaskState.NEW, atMs = 0, message = '', err } = task.status ?? {};
  return {
    ID: task.id,
    ServiceID: task.serviceId,
    CreatedAt: new Date(task.meta?.createdAtMs ?? 0).toISOString(),
    Slot: task.slot,
    NodeID: task.nodeId,
    Spec: {},
    DesiredState: STATE_NAMES.get(shownDesiredState(task)) ?? '',
    Status: {
      State: STATE_NAMES.get(state) ?? '',
      Timestamp: new Date(atMs).toISOString(),
      Message: message,
      Err: err ?? '',
      ...closedPortFields(task.status),
    },
  };
}

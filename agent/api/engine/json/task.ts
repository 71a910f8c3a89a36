import { closedPortFields } from '../../../../shared/docker/api/closed-ports.ts';
import {
  type Network,
  type NetworkAttachment,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Codec } from '../../../../shared/json/codec.ts';
import { words } from '../../../../shared/json/codec.ts';
import { shownSlot } from '../../../../shared/model/jobs/jobs.ts';
import { shownDesiredState } from '../../../../shared/model/service/shown-state.ts';
import { shownTaskSpec } from '../../../../shared/model/service/task-defaults.ts';
import { isTerminal } from '../../../../shared/model/service/task-state.ts';
import { leftDataText } from '../../../../shared/model/volume/left-data.ts';
import { reasonField } from '../../../../shared/reasons/encoding.ts';
import { stopReasonOf, taskReason } from '../../../../shared/reasons/read.ts';
import { metaFields, rfc3339 } from './meta.ts';
import { driverStateJson, swarmIpamConfigs, swarmNetworkSpecJson } from './network.ts';
import { portConfig } from './service.ts';
import { genericResource, taskSpec } from './task-spec.ts';

export const taskState: Codec<TaskState> = words<TaskState>({
  new: TaskState.NEW,
  pending: TaskState.PENDING,
  assigned: TaskState.ASSIGNED,
  accepted: TaskState.ACCEPTED,
  preparing: TaskState.PREPARING,
  ready: TaskState.READY,
  starting: TaskState.STARTING,
  running: TaskState.RUNNING,
  complete: TaskState.COMPLETE,
  shutdown: TaskState.SHUTDOWN,
  failed: TaskState.FAILED,
  rejected: TaskState.REJECTED,
  remove: TaskState.REMOVE,
  orphaned: TaskState.ORPHANED,
});

/** Returns a task as `GET /tasks/{id}` shows it. `networkOf` looks up the networks that it is attached to. */
export function taskJson(task: Task, networkOf: (id: string) => Network | undefined) {
  const spec = taskSpec.encode(shownTaskSpec(task.spec ?? taskSpec.decode(undefined, '')));
  return {
    ...metaFields(task),
    Labels: {},
    Spec: spec,
    ...(task.serviceId !== '' && { ServiceID: task.serviceId }),
    // `PreStartStep` is not in Docker's API. A step has no slot, because clients count replicas by their slots.
    ...(task.preStart
      ? { PreStartStep: task.preStart.step }
      : task.slot > 0 && { Slot: shownSlot(task) }),
    ...(task.exitOf !== undefined && { ExitOf: task.exitOf }),
    ...(task.nodeId !== '' && { NodeID: task.nodeId }),
    Status: statusJson(task),
    DesiredState: taskState.encode(shownDesiredState(task)),
    ...(task.networks.length > 0 && {
      NetworksAttachments: task.networks.map((attachment) =>
        attachmentJson(attachment, networkOf(attachment.networkId)),
      ),
    }),
    ...(task.assignedResources.length > 0 && {
      GenericResources: task.assignedResources.map((each) => genericResource.encode(each)),
    }),
    ...(task.jobIteration !== undefined && { JobIteration: { Index: task.jobIteration } }),
    Volumes:
      task.volumes?.attachments.map(({ volumeId, source, target }) => ({
        ID: volumeId,
        Source: source,
        Target: target,
      })) ?? null,
  };
}

function statusJson(task: Task) {
  const status = task.status;
  const container = status?.container;
  const left = task.localVolumes?.uses.find(({ leftOn }) => leftOn !== '');
  const err = status?.err || task.stopReason || (left && leftDataText(left.name, left.leftOn));
  const reason = err && !status?.err ? stopReasonOf(task) : taskReason(status);
  return {
    Timestamp: rfc3339(status?.atMs ?? 0),
    State: taskState.encode(status?.state ?? TaskState.NEW),
    ...(status?.message && { Message: status.message }),
    ...(err && { Err: err }),
    ...reasonField(reason),
    ...(container && {
      ContainerStatus: {
        // A rejected task has a container id, but that container was never created.
        ContainerID: status?.state === TaskState.REJECTED ? '' : container.containerId,
        PID: container.pid,
        ExitCode: container.exitCode,
      },
    }),
    ...closedPortFields(status),
    ...(status?.readyAtMs !== undefined && { ReadyAt: rfc3339(status.readyAtMs) }),
    ...(status?.restarts && { Restarts: status.restarts }),
    ...(status?.importing && { Importing: true }),
    ...(status?.incompleteData && { IncompleteData: status.incompleteData.paths }),
    PortStatus:
      status === undefined || status.ports.length === 0 || isTerminal(status.state)
        ? {}
        : { Ports: status.ports.map((port) => portConfig.encode(port)) },
  };
}

function attachmentJson(attachment: NetworkAttachment, network: Network | undefined) {
  return {
    Network:
      network === undefined
        ? { ID: attachment.networkId }
        : {
            ...metaFields(network),
            Spec: swarmNetworkSpecJson(network),
            DriverState: driverStateJson(network),
            IPAMOptions: {
              Driver: { Name: 'default' },
              ...swarmIpamConfigs(network.ipam),
            },
          },
    ...(attachment.addresses.length > 0 && { Addresses: attachment.addresses }),
  };
}

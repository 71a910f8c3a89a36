import type { LocalTaskJson } from '../../../../shared/docker/api/local-tasks.ts';
import { TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { restartsOf } from '../../../../shared/model/service/restart-policy.ts';
import { slotName } from '../../../../shared/model/service/task-name.ts';
import { reasonField } from '../../../../shared/reasons/encoding.ts';
import { taskReason } from '../../../../shared/reasons/read.ts';
import type { LocalTask } from '../types.ts';

export function localTaskJson(local: LocalTask): LocalTaskJson {
  const { task, status } = local;
  const stack = task.serviceLabels[STACK_LABEL];
  const reason = taskReason(status);
  return {
    ID: task.id,
    Name: slotName(task),
    ServiceID: task.serviceId,
    ...(stack !== undefined && { Stack: stack }),
    State: stateOf(local),
    Restarts: restartsOf(status ?? task.status),
    Detail: status?.err || (reason && status?.message) || implicitDetail(local),
    ...reasonField(reason),
  };
}

function stateOf({ status, hasRunner }: LocalTask): LocalTaskJson['State'] {
  // A runner reports nothing for an adopted container until its readiness is known.
  if (status === undefined) return hasRunner ? 'starting' : 'waiting';
  switch (status.state) {
    case TaskState.ACCEPTED:
    case TaskState.PREPARING:
    case TaskState.STARTING:
      return 'starting';
    case TaskState.RUNNING:
      return status.healthy ? 'running' : 'unready';
    case TaskState.COMPLETE:
      return 'complete';
    case TaskState.FAILED:
    case TaskState.REJECTED:
      return 'failed';
    default:
      return status.state < TaskState.RUNNING ? 'waiting' : 'stopped';
  }
}

/** Explains a status that has no reason of its own. */
function implicitDetail({ task, status, hasRunner }: LocalTask): string {
  if (status === undefined)
    return hasRunner ? '' : 'it has no container, and creating one needs a leader';
  if (status.state === TaskState.SHUTDOWN) return 'starting it again needs a leader';
  if (status.state !== TaskState.READY) return '';
  if (task.desiredState < TaskState.RUNNING) return 'the leader has not allowed it to start yet';
  return status.exits?.statuses.at(-1)?.err ?? '';
}

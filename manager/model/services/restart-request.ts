import {
  type Node,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isJob } from '../../../shared/model/jobs/jobs.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { restartsOf } from '../../../shared/model/service/restart-policy.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { supports } from '../../../shared/version-gates/support.ts';
import type { ReadView } from '../../store/types.ts';

/** Reports whether the nodes restart a service's replicas. A manager with version 0.7.0 would ignore their reports. */
export function restartsOnNode({ format }: Pick<ReadView, 'format'>, { spec }: Service): boolean {
  return format >= 3 && hasComposeLifecycle(spec?.labels) && !isJob(spec);
}

/** Reports whether a task's node would restart the task's container on request. */
export function acceptsRestartRequest(task: Task, node: Node | undefined): boolean {
  const { status } = task;
  const hasStarted = restartsOf(status) > 0 || (status?.state ?? 0) >= TaskState.STARTING;
  const isSupported = supports(node?.description?.features, 'restart-in-place');
  return task.restartsInPlace === true && isOnNode(task) && hasStarted && isSupported;
}

/** Returns the task with a request to restart it. It gets no traffic from then on. */
export function withRestartRequest(task: Task, isHeld: boolean): Task {
  const { status } = task;
  return {
    ...task,
    restartRequest: { restarts: restartsOf(status) + 1, isHeld: isHeld || isRestartHeld(task) },
    status: status && { ...status, healthy: false },
  };
}

/** Reports whether a task has to stay stopped until its node has rebooted. */
export function isRestartHeld({ restartRequest }: Task): boolean {
  return restartRequest?.isHeld === true;
}

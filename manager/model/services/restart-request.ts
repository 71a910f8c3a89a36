import type { Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { restartsOf } from '../../../shared/model/service/restart-policy.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { supports } from '../../../shared/version-gates/support.ts';

/** Reports whether a task's node would restart the task's container on request. */
export function acceptsRestartRequest(task: Task, node: Node | undefined): boolean {
  const hasContainer = isOnNode(task) && task.status?.container !== undefined;
  const isSupported = supports(node?.description?.features, 'restart-in-place');
  return task.restartsInPlace === true && hasContainer && isSupported;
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

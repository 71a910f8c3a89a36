// Describes the tasks of this host from its own observations, which need no manager.

import { type Task, TaskState, type TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import { isAttachment } from '../../../shared/model/network/attachment.ts';
import { isTerminal } from '../../../shared/model/service/task-state.ts';
import type { LocalTask } from '../../api/engine/types.ts';

/** Returns the assigned tasks that have not ended, or that have ended although they should run. */
export function localTasksOf(
  assigned: readonly Task[],
  hasRunner: (taskId: string) => boolean,
  reported: ReadonlyMap<string, TaskStatus>,
): LocalTask[] {
  return assigned.flatMap((task) => {
    if (isAttachment(task) || task.exitOf !== undefined) return [];
    const stored = task.status && isTerminal(task.status.state) ? task.status : undefined;
    const local = { task, status: reported.get(task.id) ?? stored, hasRunner: hasRunner(task.id) };
    const hasEnded = local.status ? isTerminal(local.status.state) : !local.hasRunner;
    return hasEnded && task.desiredState > TaskState.RUNNING ? [] : [local];
  });
}

/** Reports whether a task runs and accepts traffic. */
export function isReady({ status }: LocalTask): boolean {
  return status?.state === TaskState.RUNNING && status.healthy;
}

import type { Task } from '../../shared/gen/shoal/v1/objects.ts';
import { slotName } from '../../shared/model/service/task-name.ts';
import { displayName } from '../model/find.ts';
import type { StoredTask } from '../model/services/replicas.ts';
import type { ReadView } from '../store/types.ts';

/** Returns a task's name. The task of a global service is named by its node. */
export function nameOfTask(view: ReadView, task: Task): string {
  const node = task.slot === 0 ? view.get('node', task.nodeId) : undefined;
  return node ? `${task.serviceName} on ${displayName('node', node)}` : slotName(task);
}

export function failureText({ state, error, stored }: StoredTask): string {
  if (state === 'complete') return 'it exited with code 0, but must keep running';
  return (error || stored.status?.message || 'unknown reason').replace(/^task: /, '');
}

import type { Task } from '../../shared/gen/shoal/v1/objects.ts';
import { causeOf } from '../../shared/model/replica/cause.ts';
import { diagnosisOf } from '../../shared/model/replica/diagnosis.ts';
import { slotName } from '../../shared/model/service/task-name.ts';
import { plainError } from '../../shared/reasons/plain-error.ts';
import { displayName } from '../model/find.ts';
import type { StoredTask } from '../model/services/replicas.ts';
import type { ReadView } from '../store/types.ts';

/** Returns a task's name. The task of a global service is named by its node. */
export function nameOfTask(view: ReadView, task: Task): string {
  const node = task.slot === 0 ? view.get('node', task.nodeId) : undefined;
  return node ? `${task.serviceName} on ${displayName('node', node)}` : slotName(task);
}

export function failureText(task: StoredTask): string {
  const { state, error, reason, stored } = task;
  if (state === 'complete') return 'it exited with code 0, but must keep running';
  if (diagnosisOf(reason) !== undefined) return causeOf(task).reason;
  return (plainError(error) || stored.status?.message || 'unknown reason').replace(/^task: /, '');
}

/** Returns the remedy for an OOM kill or for a failure that `failureText` has reworded, in the style of a problem's remedy. */
export function failureRemedy(task: StoredTask): Readonly<{ remedy?: string }> {
  const isReworded =
    plainError(task.error) !== task.error || diagnosisOf(task.reason) !== undefined;
  const advice =
    isReworded || task.reason?.code === 'out-of-memory' ? causeOf(task).remedy : undefined;
  return advice ? { remedy: advice.charAt(0).toLowerCase() + advice.slice(1, -1) } : {};
}

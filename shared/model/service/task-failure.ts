import type { FailureCause } from '../../docker/api/advice.ts';
import { TaskState, type TaskStatus } from '../../gen/shoal/v1/objects.ts';

/** Classifies a terminated task by the status that agents of every version report. */
export function failureCause({ state, message, err }: TaskStatus): FailureCause {
  if (state === TaskState.REJECTED) return 'rejected';
  if (state === TaskState.COMPLETE) return 'exit';
  if (message === 'unhealthy') return 'unhealthy';
  if (!err.startsWith('task: non-zero exit')) return 'error';
  return err.includes('): out of memory') ? 'out-of-memory' : 'exit';
}

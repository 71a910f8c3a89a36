import type { FailureCause } from '../../docker/api/advice.ts';
import { TaskState, type TaskStatus } from '../../gen/shoal/v1/objects.ts';
import { taskReason } from '../../reasons/read.ts';

/** Classifies a terminated task. */
export function failureCause(status: TaskStatus): FailureCause {
  if (status.state === TaskState.REJECTED) return 'rejected';
  if (status.state === TaskState.COMPLETE) return 'exit';
  const code = taskReason(status)?.code;
  if (code === 'unhealthy' || code === 'out-of-memory') return code;
  return code === 'exited' ? 'exit' : 'error';
}

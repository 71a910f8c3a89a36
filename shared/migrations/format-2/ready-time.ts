import { TaskState } from '../../gen/shoal/v1/objects.ts';
import type { Conversion } from '../types.ts';

/** Leaders before 0.7.0 did not store when a task became ready. The time of its last status is the earliest known one. */
export const READY_TIME: Conversion<'task'> = {
  table: 'task',
  convert(task) {
    const { status } = task;
    const isReady = status?.state === TaskState.RUNNING && status.healthy;
    if (!isReady || status.readyAtMs !== undefined) return task;
    return { ...task, status: { ...status, readyAtMs: status.atMs } };
  },
};

import type { TaskLog } from '../../containers/task-logs/types.ts';

type Period = Pick<TaskLog, 'fromMs' | 'untilMs'>;

/**
 * Arranges logs in as few sequences as possible, each without overlapping periods. A search merges the sequences, so it
 * opens only as many logs at once as tasks ran at once, even after thousands of restarts.
 */
export function lanesOf<T extends Period>(logs: readonly T[]): T[][] {
  const lanes: T[][] = [];
  for (const log of logs.toSorted((a, b) => a.fromMs - b.fromMs)) {
    const free = lanes.find((lane) => endMs(lane.at(-1)) < log.fromMs);
    if (free === undefined) lanes.push([log]);
    else free.push(log);
  }
  return lanes;
}

/** Returns a time after the last line of a log. */
export function endMs(log: Period | undefined): number {
  return log?.untilMs ?? Number.MAX_SAFE_INTEGER;
}

import { readdirSync } from 'node:fs';
import { threadTimes } from '../../../../shared/process/io/thread-times.ts';

/**
 * Returns the milliseconds that a process's threads have spent running or waiting for a CPU. Returns 0 if the process
 * does not exist or the kernel has no scheduler statistics.
 */
export function cpuDemandMs(pid: number): number {
  const directory = `/proc/${pid}/task`;
  try {
    return readdirSync(directory)
      .map((thread) => threadTimes(`${directory}/${thread}`))
      .reduce((sum, { runMs, waitMs }) => sum + runMs + waitMs, 0);
  } catch {
    return 0;
  }
}

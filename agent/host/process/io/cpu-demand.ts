import { readdirSync, readFileSync } from 'node:fs';

/**
 * Returns the milliseconds that a process's threads have spent running or waiting for a CPU. Returns 0 if the process
 * does not exist or the kernel has no scheduler statistics.
 */
export function cpuDemandMs(pid: number): number {
  const directory = `/proc/${pid}/task`;
  try {
    return readdirSync(directory).reduce(
      (sum, thread) => sum + threadMs(`${directory}/${thread}`),
      0,
    );
  } catch {
    return 0;
  }
}

/**
 * Reads schedstat, whose fields are nanoseconds running, nanoseconds in the run queue, and the number of time slices.
 */
function threadMs(directory: string): number {
  try {
    const [ranNs = '0', queuedNs = '0'] = readFileSync(`${directory}/schedstat`, 'utf8').split(' ');
    return (Number(ranNs) + Number(queuedNs)) / 1e6;
  } catch {
    return 0; // The thread has exited.
  }
}

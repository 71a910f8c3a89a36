import { readFileSync } from 'node:fs';

/** The time that a thread has spent running, and waiting in the run queue for a core. */
export type ThreadTimes = Readonly<{ runMs: number; waitMs: number }>;

/**
 * Reads the times of the thread that has this directory in `/proc`. Returns zeros if the thread has exited or the kernel
 * has no scheduler statistics.
 */
export function threadTimes(directory: string): ThreadTimes {
  try {
    const [runNs = '0', waitNs = '0'] = readFileSync(`${directory}/schedstat`, 'utf8').split(' ');
    return { runMs: Number(runNs) / 1e6, waitMs: Number(waitNs) / 1e6 };
  } catch {
    return { runMs: 0, waitMs: 0 };
  }
}

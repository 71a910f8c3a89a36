import type { StandaloneRecord } from '../runtime/standalone-record.ts';

/** The fields of a container's record that affect restarts. */
export type Kept = Pick<StandaloneRecord, 'restartPolicy' | 'restartCount' | 'stopped'>;

export type Run = Readonly<{
  exitCode: number;
  ranMs: number;
  /** The delay before this run, or 0 if a user started it. */
  lastPauseMs: number;
}>;

// Docker's backoff parameters.
const FIRST_PAUSE_MS = 100;
const LONGEST_PAUSE_MS = 60_000;
const STEADY_MS = 10_000;

/** Returns the delay before an exited container is restarted, or undefined if it should not be restarted. */
export function pauseAfterRun(kept: Kept, run: Run): number | undefined {
  if (kept.stopped || !asksForMore(kept, run.exitCode)) return undefined;
  if (run.lastPauseMs === 0 || run.ranMs >= STEADY_MS) return FIRST_PAUSE_MS;
  return Math.min(run.lastPauseMs * 2, LONGEST_PAUSE_MS);
}

/**
 * Reports whether a stopped container should start when the daemon starts. Unlike `unless-stopped`, `always` also
 * starts a container that the user stopped.
 */
export function startsWithDaemon(kept: Kept, exitCode: number): boolean {
  if (kept.restartPolicy.name === 'always') return true;
  return !kept.stopped && asksForMore(kept, exitCode);
}

/**
 * Returns the restart count after a start at daemon startup. `on-failure` increments it, and the other policies reset
 * it.
 */
export function countWithDaemon({ restartPolicy, restartCount }: Kept): number {
  return restartPolicy.name === 'on-failure' ? restartCount + 1 : 0;
}

function asksForMore({ restartPolicy, restartCount }: Kept, exitCode: number): boolean {
  const { name, maximumRetryCount } = restartPolicy;
  if (name !== 'on-failure') return name !== 'no';
  return exitCode !== 0 && (maximumRetryCount === 0 || restartCount < maximumRetryCount);
}

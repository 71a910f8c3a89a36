import type { StandaloneRecord } from '../runtime/standalone-record.ts';

/** The stored fields of a standalone container that affect restarts. */
export type RestartState = Pick<StandaloneRecord, 'restartPolicy' | 'restartCount' | 'stopped'>;

export type Run = Readonly<{
  exitCode: number;
  ranMs: number;
  /** The restart delay that preceded this run of the container, or 0 if a user started it. */
  lastPauseMs: number;
}>;

// Docker's backoff parameters.
const INITIAL_DELAY_MS = 100;
const MAX_DELAY_MS = 60_000;
const STABLE_AFTER_MS = 10_000;

/** Returns the delay before an exited container is restarted, or undefined if it should not be restarted. */
export function restartDelayMs(state: RestartState, run: Run): number | undefined {
  if (state.stopped || !shouldRestart(state, run.exitCode)) return undefined;
  if (run.lastPauseMs === 0 || run.ranMs >= STABLE_AFTER_MS) return INITIAL_DELAY_MS;
  return Math.min(run.lastPauseMs * 2, MAX_DELAY_MS);
}

/**
 * Reports whether a stopped container should start when the daemon starts. Unlike `unless-stopped`, `always` also
 * starts a container that the user stopped.
 */
export function startsWithDaemon(state: RestartState, exitCode: number): boolean {
  if (state.restartPolicy.name === 'always') return true;
  return !state.stopped && shouldRestart(state, exitCode);
}

/**
 * Returns the restart count after a start at daemon startup. `on-failure` increments it, and the other policies reset
 * it.
 */
export function countWithDaemon({ restartPolicy, restartCount }: RestartState): number {
  return restartPolicy.name === 'on-failure' ? restartCount + 1 : 0;
}

function shouldRestart({ restartPolicy, restartCount }: RestartState, exitCode: number): boolean {
  const { name, maximumRetryCount } = restartPolicy;
  if (name !== 'on-failure') return name !== 'no';
  return exitCode !== 0 && (maximumRetryCount === 0 || restartCount < maximumRetryCount);
}

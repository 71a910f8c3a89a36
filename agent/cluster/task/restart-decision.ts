// Applies the restart policy to a task that restarts in place.
import {
  BACKOFF_MS,
  type RestartPolicy,
  STABLE_MS,
} from '../../../shared/model/service/restart-policy.ts';
import type { RestartCounts } from '../../containers/runtime/run-record.ts';

export type RunEnd = Readonly<{
  /**
   * - `success` is an exit with code 0.
   * - `failure` is any other exit, a failed health check or a failed start.
   * - `host` is a shutdown or a power loss of the host.
   * - `request` is a restart that a user or the managers have requested.
   */
  cause: 'success' | 'failure' | 'host' | 'request';
  atMs: number;
  ranMs: number;
  wasReady: boolean;
}>;

export type RestartDecision = Readonly<
  | { kind: 'restart'; delayMs: number; counts: RestartCounts }
  | { kind: 'end'; isExhausted: boolean }
>;

export const NO_RESTARTS: RestartCounts = {
  backoffs: 0,
  failures: 0,
  attempts: 0,
  attemptsAtMs: [],
};

/** Decides whether and when a container starts again after a run has ended. */
export function decideRestart(
  { condition, delayMs, maxAttempts, windowMs }: RestartPolicy,
  counts: RestartCounts,
  { cause, atMs, ranMs, wasReady }: RunEnd,
): RestartDecision {
  const isDeclined =
    condition === 'none' ? cause !== 'request' : condition === 'on-failure' && cause === 'success';
  if (isDeclined) return { kind: 'end', isExhausted: false };
  if (cause === 'request' || cause === 'host')
    return { kind: 'restart', delayMs: 0, counts: withoutBackoff(counts) };

  // After the clock was set back, earlier attempts appear to be in the future.
  const recent = counts.attemptsAtMs.filter((one) => Math.abs(atMs - one) <= windowMs);
  if (maxAttempts > 0 && (windowMs > 0 ? recent.length : counts.attempts) >= maxAttempts)
    return { kind: 'end', isExhausted: true };

  const isStable = ranMs >= STABLE_MS;
  const backoffs = isStable ? 0 : counts.backoffs;
  return {
    kind: 'restart',
    delayMs: delayMs ?? BACKOFF_MS[backoffs] ?? Math.max(...BACKOFF_MS),
    counts: {
      backoffs: backoffs + 1,
      failures: isStable && wasReady ? 1 : counts.failures + 1,
      attempts: counts.attempts + 1,
      attemptsAtMs: maxAttempts > 0 && windowMs > 0 ? [...recent, atMs] : [],
    },
  };
}

export function withoutBackoff(counts: RestartCounts): RestartCounts {
  return { ...counts, backoffs: 0, failures: 0 };
}

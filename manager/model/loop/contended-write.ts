import { retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import type { Clock } from '../../../shared/clock.ts';

const ATTEMPTS = 20;
const PAUSE_MS = 100;

/** Runs a write that can conflict repeatedly with the status reports of agents, or with the leader's loops. */
export function contendedWrite<T>(
  { clock }: Readonly<{ clock: Clock }>,
  signal: AbortSignal | undefined,
  write: () => Promise<T>,
): Promise<T> {
  return retryConflicts(write, { attempts: ATTEMPTS, pause: { clock, delayMs: PAUSE_MS, signal } });
}

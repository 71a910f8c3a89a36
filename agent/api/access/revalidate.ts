import type { Caller } from '../../../shared/access/caller.ts';
import { hasRole } from '../../../shared/access/roles.ts';
import type { Clock } from '../../../shared/clock.ts';
import { isShoalError } from '../../../shared/errors.ts';
import { sameValue } from '../../../shared/model/equal.ts';

const INTERVAL_MS = 1_000;
/** How long a request stays open while its credential cannot be verified, for example while the manager restarts. */
const UNVERIFIED_MS = 30_000;

export type OpenRequest = Readonly<{
  /** The caller as authenticated at the start of the request. */
  caller: Caller;
  /** Authenticates the same credential again. */
  identify: () => Caller | Promise<Caller>;
  /** Aborts when the request ends. */
  signal: AbortSignal;
  disconnect: () => void;
}>;

/**
 * Authenticates a long-running request again every second, and disconnects the client if its credential is no longer
 * valid or has lost permissions. Managers close revoked streams that they serve, but requests for a host's logs,
 * events, execs and builds never reach a manager.
 */
export function revalidate(clock: Clock, request: OpenRequest): void {
  const { caller, identify, signal, disconnect } = request;
  if (caller.way === 'socket' || signal.aborted) return;
  let deadline = clock.after(UNVERIFIED_MS, disconnect);
  let next = clock.after(INTERVAL_MS, check);
  signal.addEventListener('abort', stop, { once: true });

  function stop(): void {
    deadline.cancel();
    next.cancel();
  }

  async function check(): Promise<void> {
    const verdict = await verify(caller, identify);
    if (signal.aborted) return;
    if (verdict === 'revoked') {
      stop();
      disconnect();
      return;
    }
    if (verdict === 'valid') {
      deadline.cancel();
      deadline = clock.after(UNVERIFIED_MS, disconnect);
    }
    next = clock.after(INTERVAL_MS, check);
  }
}

async function verify(
  before: Caller,
  identify: OpenRequest['identify'],
): Promise<'valid' | 'revoked' | 'unknown'> {
  try {
    const now = await identify();
    const permissionsUnchanged =
      hasRole(now.role, before.role) &&
      (now.mayUseHosts || !before.mayUseHosts) &&
      (now.scope.length === 0 || sameValue(now.scope, before.scope));
    return permissionsUnchanged ? 'valid' : 'revoked';
  } catch (error) {
    const isRejected =
      isShoalError(error, 'unauthenticated') || isShoalError(error, 'permission-denied');
    return isRejected ? 'revoked' : 'unknown';
  }
}

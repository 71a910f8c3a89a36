import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { sameValue } from '../../../shared/model/equal.ts';

const INTERVAL_MS = 2_000;
/** Maximum number of ports to report, which bounds the size of the node object. The lowest port numbers are kept. */
const MAX_PORTS = 1_024;

export type ListenerReportDeps = Readonly<{
  /**
   * Reports whether the cluster has users. Without users, every caller is an administrator, so the host's listening
   * ports need not be reported.
   */
  hasUsers: () => boolean;
  /** Calls `listener` when the result of `hasUsers` may have changed. Returns a function that unsubscribes. */
  onUsersChange: (listener: () => void) => () => void;
  /** Returns the ports on which the host listens, as `tcp/22`. */
  read: () => Promise<readonly string[]>;
  /** Returns the host-mode ports of this node's tasks, which the daemon itself holds. */
  taskPorts: () => readonly string[];
  report: (ports: string[]) => void;
  clock: Clock;
  log: Log;
}>;

/**
 * Reports the host's listening ports to the managers whenever they change. The managers then stop users with the
 * operator role from publishing those ports. Polls only while the cluster has users.
 */
export async function reportListeners(
  deps: ListenerReportDeps,
  signal: AbortSignal,
): Promise<void> {
  let reported: string[] = [];
  let previous = new Set<string>();
  while (!signal.aborted) {
    try {
      const taskPorts = new Set(deps.taskPorts());
      const hasUsers = deps.hasUsers();
      const current = hasUsers ? await deps.read() : [];
      const ports = current
        // A UDP client's socket looks like a listening socket but is usually short-lived. A UDP port is therefore
        // reported only if the previous poll found it too.
        .filter((port) => !taskPorts.has(port) && (port.startsWith('tcp/') || previous.has(port)))
        .sort((a, b) => numberOf(a) - numberOf(b))
        .slice(0, MAX_PORTS);
      previous = new Set(current);
      if (!sameValue(ports, reported)) deps.report(ports);
      reported = ports;
      if (!hasUsers) {
        // Nothing was awaited since `hasUsers` was called, so no change to the cluster's users can be missed.
        await usersChanged(deps, signal);
        continue;
      }
    } catch (error) {
      deps.log.warn('cannot read the listening ports of this host', { error: messageOf(error) });
    }
    await sleepOrAbort(deps.clock, INTERVAL_MS, signal);
  }
}

/** Resolves when the users may have changed or the signal aborts. */
async function usersChanged(deps: ListenerReportDeps, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return;
  const { promise, resolve } = Promise.withResolvers<void>();
  const wake = () => resolve();
  const unsubscribe = deps.onUsersChange(wake);
  signal.addEventListener('abort', wake);
  await promise;
  signal.removeEventListener('abort', wake);
  unsubscribe();
}

function numberOf(port: string): number {
  return Number(port.split('/')[1]);
}

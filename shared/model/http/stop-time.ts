// How long a task can take to stop. Agents keep to these times, and managers wait for them before a replacement starts.

import { nsToMs } from '../../docker/units.ts';
import type { Task } from '../../gen/shoal/v1/objects.ts';
import { drainDelayMs } from '../service/drain-delay.ts';
import { routesOfTask } from './service-routes.ts';

/** Docker's default stop grace period. */
const DEFAULT_GRACE_MS = 10_000;

/**
 * Maximum time from a task's start for which the import into its new data delays a stop. It is below the timeout of a reboot.
 * A database server that keeps writing gets longer. Its successor then waits as for any other writer of its data.
 */
export const MAX_IMPORT_MS = 300_000;

export function stopGraceMs(task: Task): number {
  const graceNs = task.spec?.container?.stopGracePeriodNs;
  return graceNs === undefined ? DEFAULT_GRACE_MS : nsToMs(graceNs);
}

/**
 * Returns the grace period that is left after waiting for the requests of HTTP proxies. Some time always remains,
 * because a WebSocket uses up any wait, and the process must still be able to shut down cleanly.
 */
export function remainingGraceMs(task: Task, waitedMs: number): number {
  const graceMs = stopGraceMs(task);
  return Math.max(graceMs - waitedMs, Math.min(graceMs, DEFAULT_GRACE_MS));
}

/** Returns the maximum time from a task's removal from load balancing until it is killed. */
export function maxStopMs(task: Task): number {
  const waitMs = routesOfTask(task).length > 0 ? stopGraceMs(task) : 0;
  const importMs = task.status?.importing ? MAX_IMPORT_MS : 0;
  return (
    importMs + waitMs + (drainDelayMs(task.serviceLabels) ?? 0) + remainingGraceMs(task, waitMs)
  );
}

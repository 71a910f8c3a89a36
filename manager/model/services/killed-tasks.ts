// Reads the record of the tasks that were killed during a service's scale-downs.
import type { KilledTasks, Service } from '../../../shared/gen/shoal/v1/objects.ts';

/** How long a kill is reported. A day covers a scale-down during the night. */
export const KILLS_REPORTED_MS = 86_400_000;

/** Returns the record, unless it has expired or a new version of the service may have fixed the cause. */
export function recentKills(
  { killedTasks, specVersion }: Service,
  nowMs: number,
): KilledTasks | undefined {
  if (killedTasks?.specVersion !== specVersion) return undefined;
  return Math.abs(nowMs - killedTasks.atMs) < KILLS_REPORTED_MS ? killedTasks : undefined;
}

export function killsText({ count, atMs, graceSeconds, isSignalIgnored }: KilledTasks): string {
  const time = `${new Date(atMs).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
  const tasks = count === 1 ? '1 task at the end of its' : `${count} tasks at the end of their`;
  const cause = isSignalIgnored ? ': the program had no handler for its stop signal' : '';
  return `scaling down killed ${tasks} stop_grace_period of ${graceSeconds} s, last at ${time}${cause}`;
}

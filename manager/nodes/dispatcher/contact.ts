// Decides whether the stored statuses of a node's tasks can be trusted. A node is marked as down only after a timeout
// that elections and overload extend, and a host can restart within it.
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';

/** Time that a heartbeat can wait for its manager's next digest. */
const DIGEST_ALLOWANCE_MS = 1_000;
/** A node that has been late for this long can have restarted. */
const RESTART_MS = 1_000;
/** Time in which a returning agent reports the tasks that have exited, and the others reconnect to their peers. */
const SETTLE_MS = 10_000;

/** The agent's last message, and the end of its last long silence. A new leader treats every node as returning. */
export type Contact = Readonly<{ atMs: number; returnedAtMs: number; returnedAtIndex: number }>;

/** `index` is the store's index. */
type Moment = Readonly<{ nowMs: number; periodMs: number; index: number }>;

/** Returns the contact after a message of the agent at `atMs`. */
export function heardAt(before: Contact | undefined, atMs: number, moment: Moment): Contact {
  const { nowMs, periodMs, index } = moment;
  if (before === undefined || atMs - before.atMs >= periodMs + DIGEST_ALLOWANCE_MS + RESTART_MS)
    return { atMs, returnedAtMs: nowMs, returnedAtIndex: index };
  return atMs > before.atMs ? { ...before, atMs } : before;
}

export function confirms(
  contact: Contact | undefined,
  task: Task,
  nowMs: number,
  periodMs: number,
): boolean {
  if (contact === undefined || nowMs - contact.atMs > periodMs + DIGEST_ALLOWANCE_MS) return false;
  return (
    nowMs - contact.returnedAtMs >= SETTLE_MS || (task.meta?.version ?? 0) > contact.returnedAtIndex
  );
}

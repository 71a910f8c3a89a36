import type { NodeAccountJson } from '../docker/api/advice.ts';
import { formatBinarySize } from '../docker/size.ts';

/**
 * Formats the account of a node's memory. `used` is the fraction of it in use. A `~` marks an expected use that includes
 * tasks without a measurement.
 */
export function accountTexts(
  account: NodeAccountJson | undefined,
  used?: number,
  space: '' | ' ' = '',
) {
  const text = (bytes: number | undefined) =>
    bytes === undefined ? 'unknown' : formatBinarySize(bytes, space);
  const isPartial = account?.ExpectedBytes !== undefined && account.UnmeasuredTasks > 0;
  return {
    total: text(account?.TotalBytes),
    setAside: text(account?.SetAsideBytes),
    capacity: text(account && capacityOf(account)),
    reserved: text(account?.ReservedBytes),
    expected: `${isPartial ? '~' : ''}${text(account?.ExpectedBytes)}`,
    used: text(account && used !== undefined ? used * account.TotalBytes : undefined),
  };
}

/** Returns a warning if a node's tasks are expected to need more memory than it has for them. */
export function overfullText(
  name: string,
  account: NodeAccountJson | undefined,
): string | undefined {
  if (account === undefined) return undefined;
  const { ExpectedBytes = 0, ReservedBytes, TotalBytes } = account;
  // Reservations that cover the measured use can fill the whole node, as in the scheduler.
  if (ExpectedBytes <= (ExpectedBytes === ReservedBytes ? TotalBytes : capacityOf(account)))
    return undefined;
  const { expected, capacity } = accountTexts(account);
  return `the tasks on ${name} are expected to need ${expected} of memory at their peaks, but it has ${capacity} for tasks`;
}

function capacityOf({ TotalBytes, SetAsideBytes = 0 }: NodeAccountJson): number {
  return Math.max(0, TotalBytes - SetAsideBytes);
}

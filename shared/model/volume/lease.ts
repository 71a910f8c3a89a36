import { parseLabelDuration } from '../../docker/duration.ts';
import { VOLUME_WATCHDOG_LABEL } from '../../labels/names.ts';

const MIN_LEASE_MS = 10_000;
const MAX_LEASE_MS = 3_600_000;
/** A node's watchdog must have stopped all writes to the volume within this time after the lease has expired. */
const WATCHDOG_GRACE_MS = 10_000;
/** The leader's clock is allowed to run this much faster than the node's. */
const MAX_CLOCK_RATE = 1.1;

type Labels = Readonly<Record<string, string>>;

/** Returns the lease that a volume's labels request, 0 if they request none, or undefined if the label is invalid. */
export function leaseMsOf(labels: Labels): number | undefined {
  const text = labels[VOLUME_WATCHDOG_LABEL];
  if (text === undefined) return 0;
  const leaseMs = Math.ceil(parseLabelDuration(text) ?? 0);
  return leaseMs >= MIN_LEASE_MS && leaseMs <= MAX_LEASE_MS ? leaseMs : undefined;
}

export function leaseError(labels: Labels): string | undefined {
  if (leaseMsOf(labels) !== undefined) return undefined;
  return `${VOLUME_WATCHDOG_LABEL} ${JSON.stringify(labels[VOLUME_WATCHDOG_LABEL])} is not valid: use a duration from 10s to 1h`;
}

/** Returns how long the leader waits after the last possible renewal before it regards the node as fenced. */
export function fenceDelayMs(leaseMs: number): number {
  return Math.ceil((leaseMs + WATCHDOG_GRACE_MS) * MAX_CLOCK_RATE);
}

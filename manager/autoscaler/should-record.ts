import type { ScaleRecord } from '../../shared/gen/shoal/v1/autoscale.ts';

/**
 * Minimum intervals between two recorded decisions that keep the replica count for different reasons.
 * ROUTINE_INTERVAL_MS applies if both reasons are in ROUTINE_REASONS, and DEFAULT_INTERVAL_MS applies otherwise.
 */
const ROUTINE_INTERVAL_MS = 60_000;
const DEFAULT_INTERVAL_MS = 10_000;

/** Reasons that alternate because of noise in the load and need no operator action. */
const ROUTINE_REASONS: ReadonlySet<string> = new Set([
  'within-tolerance',
  'as-needed',
  'not-ready',
  'stabilized-up',
  'stabilized-down',
  'fast-window-holds',
  'forecast',
  'settling',
  'rate-limited',
  'cooling-down',
  'at-min',
  'at-max',
]);

/** Reports whether two records have the same reason and the same change. */
function sameReason(a: ScaleRecord, b: ScaleRecord): boolean {
  return a.reason === b.reason && a.held === b.held && a.to - a.from === b.to - b.from;
}

/**
 * Reports whether to store the decision `next`, given the last stored decision. Every change of the replica count is
 * stored. A decision that only has a new reason is rate-limited, so that such decisions cannot flood the log.
 */
export function shouldRecord(last: ScaleRecord | undefined, next: ScaleRecord): boolean {
  if (last === undefined) return true;
  if (!next.held && next.to !== next.from) return true;
  if (sameReason(last, next)) return false;
  const isRoutine = ROUTINE_REASONS.has(last.reason) && ROUTINE_REASONS.has(next.reason);
  const sinceMs = next.atMs - last.atMs;
  // `sinceMs` is negative if the wall clock stepped back.
  return sinceMs >= (isRoutine ? ROUTINE_INTERVAL_MS : DEFAULT_INTERVAL_MS) || sinceMs < 0;
}

import { parseLabelDuration } from '../../docker/duration.ts';
import { DRAIN_DELAY_LABEL } from '../../labels/names.ts';

/** The maximum drain delay is one hour. For longer shutdowns, use the stop grace period of the process. */
const MAX_MS = 3_600_000;

/**
 * Returns the drain delay, or 0 if the label is absent. Returns undefined if the value is invalid or above one hour.
 */
export function drainDelayMs(labels: Readonly<Record<string, string>>): number | undefined {
  const raw = labels[DRAIN_DELAY_LABEL];
  if (raw === undefined) return 0;
  const delayMs = parseLabelDuration(raw);
  return delayMs === undefined || delayMs > MAX_MS ? undefined : delayMs;
}

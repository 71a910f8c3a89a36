// The limit of a replica is the request rate per replica at which a target was missed until replicas were added.
import type { CapacityState } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { Trial } from '../trial/objective.ts';
import type { RouteWindow } from './windows.ts';

/** A replica is given this fraction of its limit. */
export const HEADROOM = 0.75;
/** How long a replica's limit applies. A brief outage of a dependency can look like a limit that is not confirmed. */
const LIMIT_TTL_MS = { confirmed: 86_400_000, unconfirmed: 600_000 } as const;

/**
 * Thresholds for the mean number of requests in progress per replica, which is an upper bound of its utilization. At
 * `negligible`, queueing adds about a tenth to the latency. At `safe`, no replica can be saturated.
 */
export const OCCUPANCY = { negligible: 0.1, queueing: 0.5, safe: 0.7 } as const;

/**
 * Returns the requests in progress per replica. The proxies' count is a snapshot, which misses short requests and
 * includes open WebSockets, so it is bounded by Little's law.
 */
export function occupancyOf(window: RouteWindow, ready: number): number {
  const { concurrent, rate, latencyMs, medianMs } = window;
  const [low, high] = [(rate * medianMs) / 1000, (2 * rate * latencyMs) / 1000];
  return Math.min(Math.max(concurrent, low), high) / ready;
}

/** Returns the highest rate that a replica is known to have served, or 0. */
export function capacityOf({ limitRate, provenRate }: CapacityState, peakRate: number): number {
  return Math.max(peakRate, limitRate, provenRate);
}

/** Returns what a trial that has met the target shows about the capacity of a replica. */
export function learnedFrom(
  { limitRate, provenRate, bottleneck }: CapacityState,
  { peakRate, isConfirmed, isPeakUncertain, hasRejected }: Trial,
  nowMs: number,
): Partial<CapacityState> {
  const isInformative = isConfirmed || (limitRate === 0 && bottleneck === undefined);
  if (!isInformative || peakRate === 0) return {};
  // A lower bound of the capacity lets the count fall at once. The limit is then approached in steps.
  if (isPeakUncertain) return { provenRate: Math.max(provenRate, HEADROOM * peakRate) };
  return {
    limitRate: peakRate,
    limitUntilMs: nowMs + LIMIT_TTL_MS[isConfirmed ? 'confirmed' : 'unconfirmed'],
    provenRate: Math.min(provenRate, isConfirmed ? HEADROOM * peakRate : Infinity),
    rejectsAtLimit: hasRejected,
  };
}

/** Raises a limit at which replicas would be partly idle, because requests have become cheaper since it was measured. */
export function withRaisedLimit(
  state: CapacityState,
  window: RouteWindow,
  ready: number,
): CapacityState {
  const occupancy = occupancyOf(window, ready);
  if (state.limitRate === 0 || state.rejectsAtLimit || occupancy === 0) return state;
  const safeRate = (window.served / ready) * Math.max(1, OCCUPANCY.safe / occupancy);
  return safeRate > state.limitRate ? { ...state, limitRate: safeRate } : state;
}

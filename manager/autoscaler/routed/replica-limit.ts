// The limit of a replica is the request rate per replica at which a target was missed until replicas were added.
import type { CapacityState } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { RouteWindow } from './windows.ts';

/** A replica is given this fraction of its limit. */
export const HEADROOM = 0.75;

/**
 * Thresholds for the mean number of requests in progress per replica, which is an upper bound of its utilization. At
 * `negligible`, queueing adds about a tenth to the latency. At `safe`, no replica can be saturated.
 */
export const OCCUPANCY = { negligible: 0.1, light: 0.3, queueing: 0.5, safe: 0.7 } as const;

/**
 * Returns the requests in progress per replica. The proxies' count is a snapshot, which misses short requests and
 * includes open WebSockets, so it is bounded by Little's law.
 */
export function occupancyOf(window: RouteWindow, ready: number): number {
  const { concurrent, rate, latencyMs, medianMs } = window;
  const [low, high] = [(rate * medianMs) / 1000, (2 * rate * latencyMs) / 1000];
  return Math.min(Math.max(concurrent, low), high) / ready;
}

/** Raises a limit at which replicas would be partly idle, because requests have become cheaper since it was measured. */
export function withRaisedLimit(
  state: CapacityState,
  window: RouteWindow,
  ready: number,
): CapacityState {
  const occupancy = occupancyOf(window, ready);
  if (state.limitRate === 0 || occupancy === 0) return state;
  const safeRate = (window.served / ready) * Math.max(1, OCCUPANCY.safe / occupancy);
  return safeRate > state.limitRate ? { ...state, limitRate: safeRate } : state;
}

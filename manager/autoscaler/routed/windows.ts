import type { QueueState } from '../../integrations/traffic/types.ts';

/** A summary of a service's traffic through the proxies in one window. Rates are per second. */
export type RouteWindow = Readonly<{
  lengthMs: number;
  /** Requests that began, and that ended. Both omit those whose client left before the target time. */
  arrivals: number;
  rate: number;
  /** Responses of tasks except rejections, and the fraction of them that were errors. */
  answered: number;
  failed: number;
  /** Mean number of requests in progress. */
  concurrent: number;
  /** Number of measured responses, and their median latency. A WebSocket is measured when it opens. */
  timed: number;
  medianMs: number;
  /** The metric's percentile. An abandoned request counts with the time that its client waited. */
  latencyMs: number;
  /** Fractions of `rate`. `lost` also has those that were shed or timed out, and `missed` also the slow ones. */
  abandoned: number;
  rejected: number;
  lost: number;
  missed: number;
  /** True if the proxies have held requests back from tasks that worked at their capacity. */
  isSaturated: boolean;
}>;

/** The windows of one decision, and the proxies' newest samples if requests wait. Windows are shorter on a new leader. */
export type RouteWindows = Readonly<Record<Length, RouteWindow> & { queue?: QueueState }>;
type Length = 'fast' | 'short' | 'stable' | 'long';

export const SHORT_WINDOW_MS = 5_000;
export const LONG_WINDOW_MS = 60_000;
/** Nothing is inferred from fewer than `FEW` requests, and a percentile needs `ENOUGH`. */
export const FEW = 8;
export const ENOUGH = 30;
/** If a smaller share of the requests misses the target, the others were served as they arrived. */
export const RARE = 1 / 3;
/** The windows end up to this long before the decision, because all proxies must have reported. */
const LAG_MS = 3_000;

/** Returns the windows that began after `sinceMs`, shortest first. */
export function windowsSince(windows: RouteWindows, sinceMs: number, nowMs: number): RouteWindow[] {
  return [windows.fast, windows.short, windows.stable, windows.long]
    .filter(({ lengthMs }) => nowMs - LAG_MS - lengthMs >= sinceMs)
    .sort((a, b) => a.lengthMs - b.lengthMs);
}

/** Returns the stable window, or the long one if the service has few requests. */
export function currentWindow({ stable, long }: RouteWindows): RouteWindow {
  return Math.max(stable.timed, countIn(stable.arrivals, stable)) >= ENOUGH ? stable : long;
}

export const countIn = (rate: number, { lengthMs }: RouteWindow) => (rate * lengthMs) / 1000;

/** Returns the relative error that chance can cause in a count. */
export const noiseOf = (count: number) => 2 / Math.sqrt(Math.max(1, count));

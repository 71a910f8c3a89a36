/** A summary of a service's traffic through the proxies in one window. Latencies are 0 if `timed` is 0. */
export type RouteWindow = Readonly<{
  lengthMs: number;
  /** Requests that ended per second, including those that were abandoned after the target time. */
  rate: number;
  /** Responses per second without an error. */
  served: number;
  /** Mean number of requests in progress. */
  concurrent: number;
  /** Number of requests whose latency was measured. An abandoned request counts with the time that its client waited. */
  timed: number;
  /** The metric's percentile of the latency. */
  latencyMs: number;
  /** A lower confidence bound of `latencyMs`. It is 0 if there are too few responses. */
  lowerBoundMs: number;
  medianMs: number;
  /** The median of the requests that were answered, or `medianMs` if hardly any was. */
  answeredMs: number;
  /** Fractions of `rate`. `missed` has the slow, abandoned and rejected requests. */
  abandoned: number;
  rejected: number;
  missed: number;
}>;

/** The windows of one decision. All end at the same time, and are shorter than usual on a new leader. */
export type RouteWindows = Readonly<{
  fast: RouteWindow;
  short: RouteWindow;
  stable: RouteWindow;
  long: RouteWindow;
}>;

export const SHORT_WINDOW_MS = 5_000;
export const LONG_WINDOW_MS = 60_000;

/** Minimum number of responses for a usable percentile. */
export const ENOUGH_RESPONSES = 30;
/** Nothing is inferred from fewer responses than this. */
export const MIN_RESPONSES = 8;
/** Width of a confidence interval, in standard deviations. */
const CONFIDENCE = 2.5;

/** The windows end up to this long before the decision, because all proxies must have reported. */
const LAG_MS = 3_000;

/** Returns the windows that began after `sinceMs`, shortest first. */
export function windowsSince(windows: RouteWindows, sinceMs: number, nowMs: number): RouteWindow[] {
  return [windows.fast, windows.short, windows.stable, windows.long]
    .filter(({ lengthMs }) => nowMs - LAG_MS - lengthMs >= sinceMs)
    .sort((a, b) => a.lengthMs - b.lengthMs);
}

/** Returns the first window of at least `minMs` that has enough responses, or else the longest of at least `minMs`. */
export function representative(
  ascending: readonly RouteWindow[],
  minMs: number,
): RouteWindow | undefined {
  const candidates = ascending.filter(({ lengthMs }) => lengthMs >= minMs);
  return candidates.find(({ timed }) => timed >= ENOUGH_RESPONSES) ?? candidates.at(-1);
}

/** Returns the stable window, or the long one if the service has few requests. */
export function currentWindow({ stable, long }: RouteWindows): RouteWindow {
  return stable.timed >= ENOUGH_RESPONSES ? stable : long;
}

/** Returns the change of the number of requests in progress, per second. It is positive while a queue builds up. */
export function backlogGrowth({ fast, short }: RouteWindows): number {
  const distanceMs = (short.lengthMs - fast.lengthMs) / 2;
  return distanceMs === 0 ? 0 : ((fast.concurrent - short.concurrent) * 1000) / distanceMs;
}

/** Returns by how much the fraction `share` can vary by chance in a sample of `count` requests. */
export function uncertaintyOf(share: number, count: number): number {
  return CONFIDENCE * Math.sqrt((share * (1 - share)) / count) + 2 / count;
}

/** Returns a lower confidence bound of the request rate, so that random bursts do not count as load. */
export function certainRate({ rate, lengthMs }: RouteWindow): number {
  return Math.max(0, rate - 2 * Math.sqrt((rate * 1000) / lengthMs));
}

// The signs of an overload that a latency percentile does not show.
import { METRIC_WINDOW_MS } from '../../../shared/model/autoscale/autoscale.ts';
import {
  backlogGrowth,
  ENOUGH_RESPONSES,
  MIN_RESPONSES,
  type RouteWindow,
  type RouteWindows,
  uncertaintyOf,
} from './windows.ts';

/** Fewer waiting requests than this are not a sign of a hang. */
const MIN_WAITING = 4;
/** Queues overflow randomly for a second or two, so a short window counts only above this multiple of the budget. */
const SHORT_WINDOW_FACTOR = 3;
const SPIKE = 0.75;

/** Returns a window in which the tasks certainly reject more than `budget` of the requests. */
export function rejection(
  ascending: readonly RouteWindow[],
  budget: number,
): RouteWindow | undefined {
  // A burst that has ended stays in the longer windows.
  const latest = ascending.find((window) => requestsIn(window) >= ENOUGH_RESPONSES);
  if (latest !== undefined && latest.rejected <= budget) return undefined;
  return ascending.find((window) => {
    const requests = requestsIn(window);
    const allowed = window.lengthMs < METRIC_WINDOW_MS ? SHORT_WINDOW_FACTOR * budget : budget;
    return requests >= MIN_RESPONSES && window.rejected - uncertaintyOf(budget, requests) > allowed;
  });
}

/** Reports whether nearly all requests of the short window have ended within its last seconds. */
export function isSpike({ fast, short }: RouteWindows): boolean {
  return fast.lengthMs < short.lengthMs / 2 && requestsIn(fast) > SPIKE * requestsIn(short);
}

/** Reports whether requests arrive clearly faster than they end. */
export function isBacklogGrowing(windows: RouteWindows): boolean {
  return backlogGrowth(windows) > Math.max(1, windows.fast.rate / 4);
}

/** Reports whether requests are in progress and none has ended. They can also be WebSockets, streams or uploads. */
export function isSilent({ timed, concurrent }: RouteWindow): boolean {
  return timed === 0 && concurrent >= MIN_WAITING;
}

/**
 * Reports whether most responses have stopped in `window`, and new requests have waited much longer than usual. Only
 * this beginning distinguishes requests that hang from WebSockets.
 */
export function beginsToHang(window: RouteWindow, { fast, long }: RouteWindows): boolean {
  // By Little's law, responses account for their rate times their latency. Both estimates err against a hang.
  const standing = Math.max(0, long.concurrent - (long.rate * long.medianMs) / 1000);
  const waiting = window.concurrent - (window.rate * window.latencyMs) / 1000 - standing;
  // A WebSocket is timed when it opens, and counts towards the rate only when it closes.
  const responses = Math.max(window.rate, (window.timed * 1000) / window.lengthMs);
  if (responses >= long.rate / 2 || waiting < MIN_WAITING) return false;
  // The mean waiting time distinguishes a hang from a burst of requests that has only just arrived.
  const waitedMs = (waiting * window.lengthMs) / Math.max(waiting, fast.concurrent - standing);
  return waitedMs > Math.max(1.25 * fast.lengthMs, 2 * long.latencyMs);
}

function requestsIn({ rate, lengthMs }: RouteWindow): number {
  return (rate * lengthMs) / 1000;
}

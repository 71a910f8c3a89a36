// The proxies count a request when it completes, so a service whose requests hang looks idle until they time out. The
// requests in progress show the difference, but they include WebSockets. A stall is therefore recognized when it begins.
import type { Bottleneck, CapacityState } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { Objective, Situation } from './objective.ts';
import { backlogGrowth, LONG_WINDOW_MS, type RouteWindow, type RouteWindows } from './windows.ts';

/** Fewer waiting requests than this are not a stall. */
const MIN_WAITING = 4;

/** A stall is stored as a bottleneck without a trial's result. It keeps the count from before the stall. */
export function isStall(bottleneck: Bottleneck | undefined): boolean {
  return bottleneck !== undefined && bottleneck.after === undefined;
}

/** Reports whether requests hang, so that the responses show neither the load nor the effect of a trial. */
export function isStalled(
  { trial, bottleneck }: CapacityState,
  objective: Objective,
  { windows, ready, nowMs }: Situation,
): boolean {
  const { short, stable, long } = windows;
  const isSilent = stable.timed === 0 && short.concurrent >= MIN_WAITING;
  if (bottleneck !== undefined && isStall(bottleneck)) {
    // One response per minute is enough to show that the requests in progress are WebSockets or streams.
    if (isSilent && (long.timed === 0 || nowMs - bottleneck.atMs < LONG_WINDOW_MS)) return true;
  } else if (isSilent && (trial ?? bottleneck) !== undefined) return true;
  // Slow responses and timeouts can come from an overload, which calls for a trial.
  if (objective.violation([short, stable], ready) !== undefined) return false;
  if (isStall(bottleneck) && backlogGrowth(windows) > Math.max(1, short.rate)) return true;
  return beginsIn(short, windows) || beginsIn(stable, windows);
}

/** Reports whether most responses have stopped in `window`, and new requests have waited much longer than usual. */
function beginsIn(window: RouteWindow, { fast, long }: RouteWindows): boolean {
  // By Little's law, responses account for their rate times their latency. Both estimates err against a stall.
  const standing = Math.max(0, long.concurrent - (long.rate * long.medianMs) / 1000);
  const waiting = window.concurrent - (window.rate * window.latencyMs) / 1000 - standing;
  if (window.rate >= long.rate / 2 || waiting < MIN_WAITING) return false;
  // The mean waiting time distinguishes a stall from a burst of requests that has only just arrived.
  const waitedMs = (waiting * window.lengthMs) / Math.max(waiting, fast.concurrent - standing);
  return waitedMs > Math.max(1.25 * fast.lengthMs, 2 * long.latencyMs);
}

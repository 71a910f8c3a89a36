// Decides whether the traffic in a window misses the target.
import type { FilledAutoscaleSpec } from '../../../shared/model/autoscale/autoscale.ts';
import type { Fleet } from '../trial/objective.ts';
import type { RouteWindow, RouteWindows } from './windows.ts';
import { countIn, currentWindow, ENOUGH, FEW, noiseOf } from './windows.ts';

/** The inputs of one evaluation. `target` is in milliseconds, or in requests in progress per task. */
export type Situation = Fleet &
  Readonly<{
    isLatency: boolean;
    target: number;
    /** A response that takes longer than this has waited for a task. */
    slowMs: number;
    /** The fraction of the requests that are allowed to miss the target. */
    missBudget: number;
    rules: FilledAutoscaleSpec;
    windows: RouteWindows;
    updating: boolean;
    isOneClient: boolean;
  }>;

/** Hardly anyone is served if tasks respond to fewer than this fraction of the arrivals. */
const NOBODY = 0.1;
/** A task is given this fraction of its capacity. */
export const UTILIZATION = 0.75;

/** Reports whether the window gives no reason for more than `ready` tasks. */
export function isMet(window: RouteWindow, s: Situation, ready = s.ready): boolean {
  if (window.missed > s.missBudget || isUnanswered(window)) return false;
  if (s.isLatency) return !isSilent(window);
  return window.medianMs <= s.slowMs || busyOf(window) <= s.target * ready;
}

/** Reports whether the window misses the target by more than chance explains. */
export function isMissed(window: RouteWindow, s: Situation): boolean {
  const { rules, windows, missBudget, target } = s;
  const isShort = window.lengthMs < windows.stable.lengthMs;
  if (isShort && rules.fast.disabled) return false;
  // Only its beginning distinguishes a hang of a few clients from open WebSockets.
  const hangs = s.isLatency && isSilent(window) && window.concurrent > windows.long.concurrent * 2;
  if (hangs || isUnanswered(window)) return window !== windows.fast;
  const ended = countIn(window.rate, window);
  const chance = noiseOf(ended) * (Math.sqrt(missBudget) + noiseOf(ended) / 2);
  if (ended < FEW || (s.isLatency && !isTelling(window, s))) return false;
  // Queues form randomly for a second or two, so a short window needs more.
  if (window.lost > (isShort ? 3 : 1) * missBudget + chance) return true;
  const tolerated = target * (isShort ? rules.fast.threshold : 1 + rules.toleranceUp);
  if (!s.isLatency) return window.medianMs > s.slowMs && busyOf(window) > tolerated * s.ready;
  const isSlow = (isShort ? window.medianMs : window.latencyMs) > tolerated;
  return (
    isSlow && window.missed > missBudget + chance && !isUnreachable(s, isShort ? undefined : window)
  );
}

/** Reports whether a window has enough misses to measure their share. Rare misses need the long window. */
export const isTelling = (window: RouteWindow, { windows, slowMs }: Situation) =>
  window === windows.long ||
  window.medianMs > slowMs ||
  window.timed === 0 ||
  countIn(window.missed * window.rate, window) >= ENOUGH;

/** Reports whether one client abandons its requests, while the others get quick responses. */
export const isFlood = ({ isOneClient, windows: { long }, slowMs }: Situation) =>
  isOneClient && long.timed > 0 && long.medianMs <= slowMs;

/** Reports whether requests arrive, and hardly any gets a response. */
export function isUnanswered(window: RouteWindow): boolean {
  const responses = Math.max(window.timed, countIn(window.answered, window));
  const arrived = countIn(window.arrivals, window);
  return arrived >= FEW && responses < NOBODY * arrived;
}

/** Reports whether requests are in progress and none has ended. They can also be WebSockets, streams or uploads. */
export const isSilent = ({ timed, rate, concurrent }: RouteWindow) =>
  timed + rate === 0 && concurrent >= FEW / 2;

/** Reports whether the latency would be above the target even without any queueing. */
export function isUnreachable(s: Situation, window = currentWindow(s.windows)): boolean {
  const { isLatency, target, windows, ready, missBudget } = s;
  const busy = busyOf(window) / ready;
  const isQuiet = busy < UTILIZATION && window.lost <= missBudget && !windows.queue;
  return isLatency && isQuiet && window.latencyMs * (1 - busy) > target;
}

/** Returns the mean number of requests in the tasks. The proxies' count includes WebSockets, so Little's law bounds it. */
export function busyOf({ concurrent, rate, latencyMs, medianMs }: RouteWindow): number {
  return Math.min(Math.max(concurrent, (rate * medianMs) / 1000), (2 * rate * latencyMs) / 1000);
}

// Decides whether the traffic in a window misses the target.
import type { Bottleneck, OperatingPoint } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { RouteWindow, Situation } from './windows.ts';
import { countIn, ENOUGH, FEW, MARGIN, noiseOf, RARE, UTILIZATION, WINDOW_MS } from './windows.ts';

/** Hardly anyone is served if tasks respond to fewer than this fraction of the arrivals. */
const NOBODY = 0.1;

/** Reports whether the window gives no reason for more than `ready` tasks. */
export function isMet(window: RouteWindow, s: Situation, ready = s.ready): boolean {
  if (window.missed > s.missBudget || isUnanswered(window)) return false;
  if (s.isLatency) return !isSilent(window);
  return window.medianMs <= s.slowMs || window.busy <= s.target * ready;
}

/** Reports whether the window misses the target by more than chance explains. */
export function isMissed(window: RouteWindow, s: Situation): boolean {
  const { rules, windows, missBudget, target } = s;
  const isShort = window.lengthMs < windows.stable.lengthMs;
  if (isShort && rules.fast.disabled) return false;
  // Only its beginning distinguishes a hang of a few clients from open WebSockets.
  const hangs = isSilent(window) && window.concurrent > MARGIN * windows.long.concurrent;
  if ((s.isLatency && hangs) || isUnanswered(window)) return window !== windows.fast;
  const ended = countIn(window.rate, window);
  const chance = MARGIN * noiseOf(ended) * (Math.sqrt(missBudget) + noiseOf(ended));
  if (ended < FEW || (s.isLatency && !isTelling(window, s))) return false;
  const isHopeless = isUnreachable(s, isShort ? s.current : window);
  // Queues form randomly for a second or two, so a short window needs more.
  if (window.lost > (isHopeless ? RARE : (isShort ? 3 : 1) * missBudget) + chance) return true;
  const tolerated = target * (isShort ? rules.fast.threshold : 1 + rules.toleranceUp);
  if (!s.isLatency) return window.medianMs > s.slowMs && window.busy > tolerated * s.ready;
  const isSlow = (isShort ? window.medianMs : window.latencyMs) > tolerated;
  return isSlow && window.missed > missBudget + chance && !isHopeless;
}

/** Reports whether a window has enough misses to measure their share. Rare misses need a whole long window. */
export function isTelling(window: RouteWindow, { slowMs }: Situation): boolean {
  if (window.lengthMs >= WINDOW_MS.long || window.timed === 0) return true;
  return window.medianMs > slowMs || countIn(window.missed * window.rate, window) >= ENOUGH;
}

/** Reports whether a window shows that the misses at an earlier point have ended. Rare ones can pause by chance, so they must have halved. */
export function isConclusive(window: RouteWindow, { missed }: OperatingPoint): boolean {
  const isLarge = countIn(window.rate, window) >= Math.max(ENOUGH, FEW / (missed || 1));
  return (isLarge || window.lengthMs >= WINDOW_MS.long) && window.missed <= (missed || 1) / MARGIN;
}

/** Reports whether one client's abandoned requests are the only misses: the others get quick responses, or even new tasks have answered nothing. */
export function isOnlyFlood(
  long: RouteWindow,
  bottleneck: Bottleneck | undefined,
  s: Pick<Situation, 'slowMs' | 'missBudget'>,
): boolean {
  const isAlone = isUnanswered(long) && bottleneck?.neverAnswers === true;
  const areOthersQuick = long.timed > 0 && long.medianMs <= s.slowMs;
  return long.rejected <= s.missBudget && (areOthersQuick || isAlone);
}

/** Reports whether requests arrive, and hardly any gets a response. */
export function isUnanswered(window: RouteWindow): boolean {
  const responses = Math.max(window.timed, countIn(window.answered, window));
  const arrived = countIn(window.arrivals, window);
  return arrived >= FEW && responses < NOBODY * arrived;
}

/** Reports whether requests are in progress and none has ended. They can also be WebSockets, streams or uploads. */
export const isSilent = ({ timed, rate, concurrent }: RouteWindow) =>
  timed + rate === 0 && concurrent >= FEW / MARGIN;

/** Reports whether the latency would be above the target even without any queueing. Lost requests deserve a step first, unless they are one client's. */
export function isUnreachable(s: Situation, window = s.current): boolean {
  const busy = (window.quickBusy ?? window.busy) / s.ready;
  const isSpared = window.quickBusy !== undefined && (s.isFlood || s.ready >= s.maxReplicas);
  const isQuiet = busy < UTILIZATION && (window.lost <= s.missBudget || isSpared);
  return s.isLatency && isQuiet && !s.windows.queue && window.latencyMs * (1 - busy) > s.target;
}

// One decision: checks a step, reviews a bottleneck or takes a first step, and returns the count.
import type { Bottleneck, CapacityState as State } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { ceil } from '../ratio.ts';
import { withReadyCount } from '../trial/machine.ts';
import { check } from './check.ts';
import { hasRareMisses, servesLess } from './comparison.ts';
import { isConclusive, isMet, isMissed, isSilent, isUnanswered } from './misses.ts';
import { learn, type Sizing, steadyCount } from './steady.ts';
import { GROWTH, isBurst, measure, usualNeed, withStep } from './step.ts';
import type { RouteWindow, Situation } from './windows.ts';
import { ENOUGH, MARGIN, pointOf, windowsSince } from './windows.ts';

/** Returns the next state and the proposal of a latency or concurrency metric. */
export function control(known: State, s: Situation): Sizing & { isBlind?: boolean } {
  const { current, replicas, nowMs } = s;
  if (s.ready === 0) {
    const state = { ...known, ready: 0, trial: undefined, bottleneck: undefined };
    // Held requests count as in progress, but have no latency yet.
    return s.isLatency ? { replicas, state } : steadyCount(state, s);
  }
  // Any other scale-up is checked like a step, because it can make things worse too.
  const hasGrown = s.ready > known.ready && known.ready > 0 && !known.trial && !known.bottleneck;
  const step = { before: pointOf(current, known.ready), replicas, startedAtMs: nowMs };
  const watched = hasGrown && { trial: { ...step, readyAtMs: 0, peakRate: 0, isConfirmed: false } };
  const state = advance(withReadyCount({ ...known, ...watched }, s), s);
  const { trial, bottleneck } = state;
  if (trial !== undefined) {
    const isCalm = !trial.capacity && !trial.before?.waiting && isMet(s.windows.short, s);
    const sizing = isCalm && !s.windows.queue ? steadyCount(state, s) : { replicas: 0, state };
    return { ...sizing, replicas: Math.max(trial.replicas, replicas, sizing.replicas) };
  }
  const oneTask = Math.max(state.limitRate, state.provenRate, bottleneck?.peakRate ?? 0);
  // The count that a bottleneck allows falls with the load.
  const byRate = (MARGIN * current.arrivals) / Math.max(oneTask, 1000 / Math.max(1000, s.slowMs));
  const allowed = Math.min(bottleneck?.replicas ?? 0, byRate, GROWTH.min * usualNeed(current, s));
  const sizing = bottleneck ? { replicas: ceil(allowed || 1), state } : steadyCount(state, s);
  // While requests get no response, nothing shows that fewer tasks would do. The long polls that remain at night, and
  // the abandoned requests of one client, are too few to count.
  const matters = current.arrivals > Math.max(oneTask, 1.5) / MARGIN && !s.isFlood;
  const isBlindIn = (one: RouteWindow) =>
    (matters && isUnanswered(one)) || (!!bottleneck && isSilent(one));
  // Surplus tasks can cause brief collapses behind a bottleneck, so those only postpone the scale-down.
  const least = isBlindIn(bottleneck ? s.windows.long : current) ? replicas : 0;
  return { ...sizing, replicas: Math.max(sizing.replicas, least), isBlind: isBlindIn(current) };
}

function advance(state: State, s: Situation): State {
  const { trial, bottleneck, reducedAtMs, changedAtMs, wokenAtMs, endedAtMs } = state;
  // A step for rare misses takes minutes to check, which must not delay the reaction to a burst.
  if (trial?.before && !(hasRareMisses(trial.before) && isBurst(trial.before, s)))
    return check(state, { ...trial, before: trial.before }, s);
  const review = bottleneck && reviewOf(bottleneck, s);
  // A step that cannot add a task would never be checked.
  if (review === 'holds' || (review === 'doubted' && s.ready >= s.maxReplicas)) return state;
  if (review === 'gone') return { ...state, bottleneck: undefined, endedAtMs: s.nowMs };
  // The first task receives all held requests at once, so only a queue or lost requests count until it is warm.
  const warm = windowsSince(s, wokenAtMs + s.warmupMs);
  const windows = windowsSince(s, Math.max(endedAtMs, wokenAtMs, bottleneck ? reducedAtMs : 0));
  // A burst that has ended stays in the longer windows.
  const over = windows.findIndex((each) => each.timed >= ENOUGH && isMet(each, s));
  const recent = windows.slice(0, over < 0 ? undefined : over).filter((each) => isMissed(each, s));
  const candidates = recent.filter((each) => each.lost > s.missBudget || warm.includes(each));
  // A step that questions a bottleneck needs the most precise baseline of the current count.
  const now = measure(candidates.at(bottleneck ? -1 : 0), changedAtMs, s);
  if (now === undefined) return bottleneck ? state : learn(state, s);
  return withStep(state, { peakRate: bottleneck?.peakRate ?? 0 }, now, s);
}

/** A bottleneck is `doubted` if another step should be tried. */
function reviewOf(bottleneck: Bottleneck, s: Situation): 'holds' | 'doubted' | 'gone' {
  const { after, atMs, probeAtMs, replicas, isHarmful } = bottleneck;
  if (after === undefined) return 'gone';
  const windows = windowsSince(s, atMs);
  const window = hasRareMisses(after) ? s.windows.long : s.current;
  const [isDue, isUndone] = [s.nowMs >= probeAtMs, s.ready <= replicas];
  if (windows.includes(s.windows.short) && isBurst(after, s)) return 'doubted';
  if (!windows.includes(window)) return 'holds';
  // Errors that remain without the added tasks have another cause.
  if (isHarmful && isUndone && window.failed > (after.failed || 1) / MARGIN) return 'gone';
  // Requests that hang reach the route's timeout. Without one for so long, they are WebSockets or streams.
  if (isSilent(window)) return isDue ? 'gone' : 'holds';
  const hasEnded = isDue || (!isHarmful && isConclusive(window, after));
  if (isMet(window, s, replicas)) return hasEnded ? 'gone' : 'holds';
  const hasLost = !isHarmful && isUndone && servesLess(after, pointOf(window));
  return isDue || hasLost ? 'doubted' : 'holds';
}

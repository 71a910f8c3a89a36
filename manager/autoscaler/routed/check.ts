// Checks a step, and either keeps it, takes another one or undoes it.
import type { CapacityState as State } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { ceil } from '../ratio.ts';
import { bottleneckAfter, isStarting } from '../trial/machine.ts';
import type { Trial, Useless } from '../trial/objective.ts';
import { failsMore, falls, gains, hasMoreDemand, isFaster, servesLess } from './comparison.ts';
import { isConclusive, isMet, isMissed, isTelling, isUnanswered, isUnreachable } from './misses.ts';
import { GROWTH, measure, needOf, UNDERUSED, usualNeed, withStep } from './step.ts';
import type { Measurement, Situation } from './windows.ts';
import { ENOUGH, MARGIN, MEMORY_MS, pointOf, windowsSince } from './windows.ts';

type Trying = State & Readonly<{ trial: Trial }>;

/** Ends a step that has met the target or has caused errors. While its tasks start, a longer measurement replaces the first. New tasks absorb requests for a moment, so the two short windows cannot refute a bottleneck. */
export function check(known: State, step: Trial, s: Situation): State {
  const { ready, windows } = s;
  const { before } = step;
  const trial = { ...step, hasRejected: step.hasRejected || windows.fast.rejected > 0 };
  const state = { ...known, trial };
  // Rare misses and few responses need the long window, and so does a pause between requests. A hang does not.
  const usual = windows.stable.timed > 0 || isMet(windows.stable, s) ? s.current : windows.stable;
  const longest = isTelling(windows.stable, s) ? usual : windows.long;
  const fresh = windowsSince(s, Math.max(trial.startedAtMs, state.changedAtMs));
  const window = fresh.findLast(({ lengthMs }) => lengthMs <= longest.lengthMs);
  const now = measure(window, state.changedAtMs, s);
  const hasAdded = ready > before.replicas;
  if (now === undefined || (hasAdded && isStarting(state, trial, s))) return state;
  if (hasAdded && !s.updating && failsMore(before, now.point))
    return undone(state, { after: now.point, replicas: before.replicas, isHarmful: true }, s);
  const sample = fresh.slice(state.bottleneck ? 2 : 0).find((each) => isConclusive(each, before));
  const isComplete = window?.lengthMs === longest.lengthMs;
  const isOver = (hasAdded || isComplete || before.missed === undefined) && !windows.queue;
  if (sample && isOver && isMet(sample, s, gains(before, now.point) ? ready : before.replicas))
    return succeeded(state, pointOf(sample, ready), s);
  if (!hasAdded) return now.showsCapacity ? withStep(state, trial, now, s) : state;
  // Tasks are declared useless only after their warm-up.
  const isWarm = windowsSince(s, state.changedAtMs + s.warmupMs).includes(longest);
  return evaluate(state, now, isComplete && isWarm, s);
}

/** Decides between another step and undoing this one, which has added its tasks and has not met the target yet. */
function evaluate(state: Trying, now: Measurement, isFinal: boolean, s: Situation): State {
  const { trial } = state;
  const { before, peakRate } = trial;
  const { point: after, window } = now;
  const { ready, maxReplicas: max } = s;
  // Unless the load explains the misses, the step has helped only if they have become fewer.
  const isUnexplained = window && !isMet(window, s) && usualNeed(window, s) < before.replicas;
  if (isUnexplained && !falls('missed', before, after))
    return isFinal ? undone(state, { after, replicas: before.replicas }, s) : state;
  const hasGained = gains(before, after);
  const next = withStep(state, { ...trial, isConfirmed: trial.isConfirmed || hasGained }, now, s);
  const isLosing = window !== undefined && window.lost > MARGIN * s.missBudget;
  // Tasks that work off a backlog may already be enough.
  const isDraining = !isLosing && after.rate > after.demand && after.waiting;
  if (isDraining && next.trial.replicas < GROWTH.min * ready) return state;
  const canGrow = ready < max && ready >= trial.replicas;
  const isBehind = canGrow && (window === undefined || isMissed(window, s));
  const isExplained = hasGained || hasMoreDemand(before, after) || (before.waiting && !peakRate);
  if (isBehind && next.trial.capacity && isExplained) return { ...next, bottleneck: undefined };
  // No rate that a task has served rules out that the load is the cause. The baseline stays, in case it is not.
  const enough = UNDERUSED * ready * Math.max(peakRate, state.limitRate, state.provenRate);
  const isSlow = after.latencyMs > s.slowMs;
  const isSwamped = isLosing && window.rejected < 1 && (isSlow || !s.isFlood);
  const areTooFew = enough > 0 && after.demand > enough;
  if (isBehind && isSwamped && areTooFew)
    return { ...state, trial: { ...next.trial, before, capacity: undefined } };
  if (!isFinal || window === undefined) return state;

  // While visitors are lost or wait, a wrong verdict costs more than another step, so a likely gain is enough.
  const isUrgent = (isLosing || after.waiting) && (trial.isConfirmed || !s.isFlood);
  const hasHelped = gains(before, after, isUrgent ? 1 / MARGIN : MARGIN) || isFaster(before, after);
  const isBetter = hasHelped || trial.isConfirmed || isFaster(before, after, 0);
  const isBest = isBetter && isUnreachable(s, window);
  if (!after.waiting && (isBest || isMet(window, s))) return succeeded(state, after, s);
  // Tasks that serve far less than before show a bottleneck. If the load needs more, the added ones must also have gained less than half of their share.
  const isLower = !before.rate || after.rate < (before.rate * (1 + ready / before.replicas)) / 2;
  const latest = Math.max(after.rate, s.windows.short.answered);
  const isSurplus = latest < enough && (!areTooFew || (ready >= max && isLower));
  const isShort = (areTooFew && (isSwamped || isSlow)) || (window.isSaturated && !enough);
  if (canGrow ? hasHelped : !isSurplus && (hasHelped || isShort))
    return withStep({ ...state, bottleneck: undefined }, { ...trial, isConfirmed: true }, now, s);
  // The effect of a small step can be lost in the noise.
  const replicas = ceil(GROWTH.min * before.replicas);
  if (canGrow && ready < replicas)
    return { ...state, trial: { ...trial, replicas, capacity: undefined, startedAtMs: s.nowMs } };
  // Only the tasks stay that the served rate needs. Those of the step must have helped, which a flood can hide. A gain lifts an earlier limit.
  const perTask = Math.max(enough / ready, (UNDERUSED * before.rate) / before.replicas);
  const served = isUnanswered(window) ? 0 : after.rate && Math.max(before.rate, after.rate);
  const needed = ceil(served / perTask) || before.replicas;
  const useful = Math.min(needed, hasHelped || s.isFlood ? ready : before.replicas);
  const isComparable = after.timed >= ENOUGH && !before.waiting && !after.waiting;
  const result = { after, replicas: useful, isHarmful: isComparable && servesLess(before, after) };
  return undone(hasGained ? { ...state, bottleneck: undefined } : state, result, s);
}

function undone({ trial, ...state }: Trying, result: Useless, s: Situation): State {
  const found = bottleneckAfter(state, trial, result, s.nowMs);
  // The long window includes the start of the added tasks. In a collapse, they answer their first requests.
  const bottleneck = s.windows.long.answered === 0 ? { ...found, neverAnswers: true } : found;
  return { ...state, trial: undefined, bottleneck };
}

/** The capacity is the rate per task at which the target was last missed, unless the tasks have served far more since. */
function succeeded({ trial, ...state }: Trying, after: Trial['before'], s: Situation): State {
  // Clients that wait for each response saturate any number of tasks, so the count must not follow their rate.
  const met = Math.max(needOf(after, after.replicas), UNDERUSED * trial.peakRate);
  const provenRate = Math.max(state.provenRate, trial.peakRate / MARGIN);
  const rates = { provenRate, limitRate: state.limitRate && Math.max(state.limitRate, met) };
  const ended = { ...state, ...rates, trial: undefined, bottleneck: undefined, endedAtMs: s.nowMs };
  const isConfirmed = trial.isConfirmed || gains(trial.before, after);
  if (s.updating || trial.isPeakUncertain || !trial.capacity) return ended;
  if (!isConfirmed && !isFaster(trial.before, after)) return ended;
  const limitRate = Math.max(trial.before.rate / trial.before.replicas, met);
  const limitUntilMs = s.nowMs + MEMORY_MS[isConfirmed ? 'measured' : 'unconfirmed'];
  return { ...ended, limitRate, limitUntilMs, rejectsAtLimit: trial.hasRejected };
}

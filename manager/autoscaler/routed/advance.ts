// The rule for a missed target: take a step, check it, and either keep it, take another one or undo it.
import { nsToMs } from '../../../shared/docker/units.ts';
import type {
  Bottleneck,
  OperatingPoint,
  CapacityState as State,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import { ceil } from '../ratio.ts';
import { bottleneckAfter, isStarting, PROBE_INTERVAL_MS } from '../trial/machine.ts';
import type { Trial, Useless } from '../trial/objective.ts';
import {
  demandOf,
  failsMore,
  falls,
  gains,
  hasMoreDemand,
  isFaster,
  pointOf,
  servesMore,
} from './comparison.ts';
import {
  isFlood,
  isMet,
  isMissed,
  isSilent,
  isTelling,
  isUnreachable,
  type Situation,
} from './misses.ts';
import { learn } from './steady.ts';
import type { Measurement } from './step.ts';
import { GROWTH, measure, measureQueue, needOf, stepFor, UNDERUSED } from './step.ts';
import {
  countIn,
  currentWindow,
  ENOUGH,
  FEW,
  LONG_WINDOW_MS,
  RARE,
  type RouteWindow,
  windowsSince,
} from './windows.ts';

/** For this long after a change of the count, new tasks can be cold, and a miss is the result of a scale-down. */
const RECENT_MS = 30_000;
/** The proxies' newest samples can include an earlier count for this long. */
const SAMPLE_AGE_MS = 1_500;
/** How long a measured capacity applies. A brief outage of a dependency can look like one that is not confirmed. */
const CAPACITY_TTL_MS = { confirmed: 86_400_000, unconfirmed: 600_000 } as const;

type Window = RouteWindow | undefined;

const since = (sinceMs: number, s: Situation) => windowsSince(s.windows, sinceMs, s.nowMs);
const queued = ({ changedAtMs }: State, s: Situation) =>
  s.nowMs - changedAtMs < SAMPLE_AGE_MS ? undefined : measureQueue(s);

/** Reports whether the load has just risen beyond that of `point`, and overloads the tasks. */
function isBurst(point: OperatingPoint, s: Situation): boolean {
  const { short, queue } = s.windows;
  const isOverloaded =
    queue !== undefined || short.medianMs > s.slowMs || short.abandoned + short.rejected > RARE;
  return isOverloaded && hasMoreDemand(point, measureQueue(s)?.point ?? pointOf(short, 1));
}

/** Returns the state after one decision. */
export function advance(state: State, s: Situation): State {
  const { trial, bottleneck, reducedAtMs, changedAtMs, wokenAtMs, endedAtMs } = state;
  // A step for rare misses takes minutes to check, which must not delay the reaction to a burst.
  if (trial?.before && !((trial.before.missed ?? 1) <= RARE && isBurst(trial.before, s)))
    return check(state, { ...trial, before: trial.before }, s);
  const review = bottleneck && reviewOf(bottleneck, s);
  if (review === 'holds') return state;
  if (review === 'gone') return { ...state, bottleneck: undefined, endedAtMs: s.nowMs };
  // The first task receives all held requests at once, so only a queue or lost requests count until it is warm.
  const warm = since(wokenAtMs + nsToMs(s.rules.warmupNs), s);
  const windows = since(Math.max(endedAtMs, wokenAtMs), s);
  // A burst that has ended stays in the longer windows.
  const over = windows.findIndex((each) => each.timed >= ENOUGH && isMet(each, s));
  const candidates = windows.slice(0, over < 0 ? undefined : over).filter((each) => {
    const [now, then] = [pointOf(s.windows.short, 1), pointOf(each, 1)];
    const isOutdated = hasMoreDemand(now, then) || hasMoreDemand(then, now);
    return isMissed(each, s) && !isOutdated && (each.lost > s.missBudget || warm.includes(each));
  });
  // A step that questions a bottleneck needs the most precise baseline.
  const missed = candidates.at(bottleneck ? -1 : 0);
  const now = missed ? measure(missed, s) : queued(state, s);
  if (now === undefined) return bottleneck ? state : learn(state, s);
  const isRecent = s.nowMs - changedAtMs < RECENT_MS;
  const isConfirmed = isRecent && reducedAtMs > 0;
  const flags = { isConfirmed, isPeakUncertain: isRecent && !isConfirmed };
  return withStep(state, { ...flags, peakRate: bottleneck?.peakRate ?? 0 }, now, s);
}

/** Takes a step. Earlier rates are outdated once tasks have helped, because requests can have become more expensive. */
function withStep(
  state: State,
  trial: Pick<Trial, 'peakRate' | 'isConfirmed'> & Partial<Trial>,
  now: Measurement,
  s: Situation,
): State & { trial: Trial } {
  const { limitRate = 0, provenRate = 0 } = trial.isConfirmed && trial.before ? {} : state;
  const step = stepFor(now, Math.max(trial.peakRate, limitRate, provenRate), limitRate);
  // In a queue's first second, static files overtake the pages, which makes the tasks look quicker than they are.
  const isReliable = now.showsCapacity && (!now.point.waiting || trial.before !== undefined);
  const peakRate = Math.max(trial.peakRate, isReliable ? now.point.rate / s.ready : 0);
  const startedAtMs = trial.before?.replicas === s.ready ? (trial.startedAtMs ?? 0) : s.nowMs;
  return { ...state, trial: { ...trial, ...step, peakRate, startedAtMs, readyAtMs: 0 } };
}

/** Ends a step that has met the target or has caused errors. While its tasks start, a longer measurement replaces the first. */
function check(state: State, known: Trial, s: Situation): State {
  const { ready, windows } = s;
  const { before } = known;
  const fresh = since(Math.max(known.startedAtMs, state.changedAtMs), s);
  const longest = isTelling(windows.stable, s) ? currentWindow(windows) : windows.long;
  const window = fresh.findLast(({ lengthMs }) => lengthMs <= longest.lengthMs);
  const now = window ? measure(window, s) : queued(state, s);
  // If clients give up, a new task serves them only until its own backlog has grown. That moment shows its capacity.
  const { abandoned, rejected, medianMs, answered } = windows.fast;
  const isFull = rejected > RARE || (abandoned > RARE && medianMs > s.slowMs);
  const peakRate = Math.max(known.peakRate, isFull ? answered / ready : 0);
  const trial = { ...known, peakRate, hasRejected: known.hasRejected || rejected > 0 };
  const hasAdded = ready > before.replicas;
  if (now === undefined || (hasAdded && isStarting(state, trial, s))) return { ...state, trial };
  if (hasAdded && !s.updating && failsMore(before, now.point))
    return undone(
      state,
      trial,
      { after: now.point, replicas: before.replicas, isHarmful: true },
      s,
    );
  const sample = fresh.find((each) => isConclusive(each, before, s));
  const needed = gains(before, now.point) ? ready : before.replicas;
  const isOver = (hasAdded || window === longest || before.missed === undefined) && !windows.queue;
  if (sample && isOver && isMet(sample, s, needed))
    return succeeded(state, trial, pointOf(sample, ready), s);
  if (hasAdded) return evaluate(state, trial, now, window, s);
  return (window ? isTelling(window, s) : now.showsCapacity)
    ? withStep(state, trial, now, s)
    : { ...state, trial };
}

/** Reports whether a window that meets the target shows that the misses at `before` have ended. Rare ones can pause by chance. */
function isConclusive(window: RouteWindow, before: OperatingPoint, s: Situation): boolean {
  const { missed = 1 } = before;
  const isLarge =
    countIn(window.rate, window) >= Math.max(ENOUGH, FEW / (missed || 1)) ||
    window.lengthMs >= LONG_WINDOW_MS;
  const isClear = window.missed <= s.missBudget / 2 || falls('missed', before, pointOf(window, 1));
  return isLarge && (isClear || missed > RARE || missed <= s.missBudget);
}

/** Decides between another step and undoing this one, which has added its tasks and has not met the target yet. */
function evaluate(state: State, trial: Trial, now: Measurement, window: Window, s: Situation) {
  const { ready, windows } = s;
  const { before, peakRate } = trial;
  const hasGained = gains(before, now.point);
  const next = withStep(state, { ...trial, isConfirmed: trial.isConfirmed || hasGained }, now, s);
  const isLosing = window !== undefined && window.lost > 2 * s.missBudget;
  // Tasks that work off a backlog may already be enough.
  const isDraining = !isLosing && now.point.rate > demandOf(now.point) && now.point.waiting;
  if (isDraining && next.trial.replicas < GROWTH.min * ready) return { ...state, trial };
  const canGrow = ready < s.maxReplicas && ready >= trial.replicas;
  const isBehind = canGrow && (window === undefined || isMissed(window, s));
  if (
    isBehind &&
    next.trial.capacity &&
    (hasGained || hasMoreDemand(before, now.point) || (before.waiting && peakRate === 0))
  )
    return { ...next, bottleneck: undefined };
  // No rate that a task has served rules out that the load is the cause. The baseline stays, in case it is not.
  const enough = UNDERUSED * ready * Math.max(peakRate, state.limitRate, state.provenRate);
  const isSlow = window !== undefined && window.medianMs > s.slowMs;
  const isSwamped = isLosing && window.rejected < 1 && (isSlow || !isFlood(s));
  const areTooFew = enough > 0 && demandOf(now.point) > enough;
  if (isBehind && isSwamped && areTooFew)
    return { ...state, trial: { ...next.trial, before, capacity: undefined } };

  // Tasks are declared useless only after their warm-up, and rare misses need a long window.
  const warm = since(state.changedAtMs + nsToMs(s.rules.warmupNs), s);
  const basis = isTelling(windows.stable, s) ? windows.stable : windows.long;
  if (!warm.includes(basis) || !since(trial.startedAtMs, s).includes(basis))
    return { ...state, trial };
  const after = pointOf(basis, ready, now.point.waiting);
  // A wrong verdict costs minutes of overload, and one more step costs little, so a likely gain is enough.
  const hasHelped = gains(before, after, isFlood(s) ? 2 : 1 / 2) || isFaster(before, after);
  const isBest =
    isUnreachable(s, basis) && (hasHelped || trial.isConfirmed || isFaster(before, after, 0));
  const isLate = s.nowMs - state.changedAtMs > PROBE_INTERVAL_MS.first;
  const isDone = isBest || isLate || isConclusive(basis, before, s);
  if (!after.waiting && (isBest || isMet(basis, s)))
    return isDone ? succeeded(state, trial, after, s) : { ...state, trial };
  const isUnderused = after.rate < enough && (basis.isSaturated || !areTooFew);
  if (canGrow ? hasHelped : !isUnderused && (hasHelped || (areTooFew && (isSwamped || isSlow))))
    return withStep(
      { ...state, bottleneck: undefined },
      { ...trial, isConfirmed: true },
      measure(basis, s),
      s,
    );
  // The effect of a small step can be lost in the noise.
  const replicas = ceil(GROWTH.min * before.replicas);
  if (canGrow && ready < replicas)
    return { ...state, trial: { ...trial, replicas, capacity: undefined, startedAtMs: s.nowMs } };
  const isComparable = after.timed >= ENOUGH && !before.waiting && !after.waiting;
  const isHarmful = isComparable && servesMore(after, before) && !hasMoreDemand(after, before);
  return undone(
    state,
    trial,
    { after, replicas: hasHelped ? ready : before.replicas, isHarmful },
    s,
  );
}

function undone(state: State, trial: Trial, result: Useless, { nowMs }: Situation): State {
  return { ...state, trial: undefined, bottleneck: bottleneckAfter(state, trial, result, nowMs) };
}

/** The capacity is the rate per task at which the target was last missed. */
function succeeded(state: State, trial: Trial, after: Trial['before'], s: Situation): State {
  const ended = { ...state, trial: undefined, bottleneck: undefined, endedAtMs: s.nowMs };
  const isConfirmed = trial.isConfirmed || gains(trial.before, after);
  if (s.updating || trial.isPeakUncertain || !trial.capacity) return ended;
  if (!isConfirmed && !isFaster(trial.before, after)) return ended;
  // Clients that wait for each response saturate any number of tasks, so the count must not follow their rate.
  const { rate, replicas } = trial.before;
  const limitRate = Math.max(rate / replicas, needOf(after, after.replicas));
  const limitUntilMs = s.nowMs + CAPACITY_TTL_MS[isConfirmed ? 'confirmed' : 'unconfirmed'];
  return { ...ended, limitRate, limitUntilMs, rejectsAtLimit: trial.hasRejected };
}

/** A bottleneck is `doubted` if another step should be tried. */
function reviewOf(bottleneck: Bottleneck, s: Situation): 'holds' | 'doubted' | 'gone' {
  const { after, atMs, probeAtMs, replicas, isHarmful } = bottleneck;
  const windows = since(atMs, s);
  const window = (after?.missed ?? 1) > RARE ? currentWindow(s.windows) : s.windows.long;
  const isDue = s.nowMs >= probeAtMs;
  if (after === undefined) return 'gone';
  if (windows.includes(s.windows.short) && isBurst(after, s)) return 'doubted';
  if (!windows.includes(window)) return 'holds';
  // Errors that remain without the added tasks have another cause.
  if (isHarmful && s.ready <= replicas && window.failed > (after.failed || 1) / 2) return 'gone';
  // Requests that hang reach the route's timeout. Without one for so long, they are WebSockets or streams.
  if (isMet(window, s, replicas) || isSilent(window))
    return isDue || (!isHarmful && !isSilent(window) && isConclusive(window, after, s))
      ? 'gone'
      : 'holds';
  const now = pointOf(window, s.ready);
  const servesLess = s.ready <= replicas && servesMore(now, after) && !hasMoreDemand(now, after);
  return isDue || (servesLess && !isHarmful) ? 'doubted' : 'holds';
}

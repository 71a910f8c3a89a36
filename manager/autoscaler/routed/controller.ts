// The state machine of a latency or concurrency metric. A missed target starts a trial, which adds replicas and
// compares the traffic before and after. The trial continues while replicas help, and ends in a bottleneck if they do
// not. A bottleneck caps the count until a later trial (a probe) succeeds or the target is met again.
import { nsToMs } from '../../../shared/docker/units.ts';
import {
  Bottleneck,
  type CapacityState,
  type OperatingPoint,
  type ScalingTrial,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import { METRIC_WINDOW_MS } from '../../../shared/model/autoscale/autoscale.ts';
import { ceil } from '../ratio.ts';
import { hasChanged, hasMoreThroughput, isFailingPoint, isFaster } from './comparison.ts';
import type { Objective, Situation } from './objective.ts';
import { HEADROOM } from './replica-limit.ts';
import { isStall, isStalled } from './stall.ts';
import {
  backlogGrowth,
  currentWindow,
  ENOUGH_RESPONSES,
  LONG_WINDOW_MS,
  type RouteWindow,
  representative,
  SHORT_WINDOW_MS,
  windowsSince,
} from './windows.ts';

/** Factors by which a trial multiplies the count. A smaller step than `conclusive` cannot prove a bottleneck. */
const GROWTH = { min: 1.25, conclusive: 1.5, blind: 2, max: 8 } as const;
/** Replicas count as saturated above this fraction of their peak throughput. */
const SATURATED = 0.85;
/** At the maximum count, replicas that miss the target below this fraction of their peak are waiting for a dependency. */
const UNDERUSED = 0.6;
/** A trial whose tasks have not all become ready after this long is evaluated with the ready ones. */
const START_TIMEOUT_MS = 60_000;
/** A target that is missed this soon after a scale-down was missed because of it. */
const AFTER_REDUCTION_MS = 30_000;
/** How long a replica's limit applies. A brief outage of a dependency can look like a limit that is not confirmed. */
const LIMIT_TTL_MS = { confirmed: 86_400_000, unconfirmed: 600_000 } as const;
/** The interval between probes doubles from `first` to `max`. */
const PROBE_INTERVAL_MS = { first: 300_000, max: 1_800_000 } as const;

/** Returns the state after one decision. At least one task must be ready. */
export function advance(
  before: CapacityState,
  objective: Objective,
  situation: Situation,
): CapacityState {
  const state = withReadyCount(before, situation);
  const { rules, windows, replicas, ready, nowMs } = situation;
  const { trial, bottleneck } = state;
  if (objective.followsResponses && isStalled(state, objective, situation)) {
    const stall = Bottleneck.fromPartial({ replicas, atMs: nowMs });
    // `endedAtMs` excludes the hung requests from later windows, because they can all complete at once.
    return { ...state, bottleneck: bottleneck ?? (trial ? undefined : stall), endedAtMs: nowMs };
  }
  if (trial !== undefined) return advanceTrial(state, trial, objective, situation);
  if (bottleneck !== undefined && !isStall(bottleneck)) {
    return reviewBottleneck(state, bottleneck, objective, situation);
  }
  // The first task starts with cold caches and receives all held requests at once.
  const sinceMs = Math.max(state.endedAtMs, state.wokenAtMs + nsToMs(rules.warmupNs));
  const since = windowsSince(windows, sinceMs, nowMs);
  const window = objective.violation(since, ready);
  if (window !== undefined) {
    const isConfirmed = nowMs - state.reducedAtMs < AFTER_REDUCTION_MS;
    const started = { ...startTrial(state, window, objective, situation), isConfirmed };
    return { ...state, trial: started, bottleneck: undefined };
  }
  if (bottleneck === undefined) return objective.learn(state);
  // A stall ends when the window that determines the count no longer contains any part of it.
  return since.includes(currentWindow(windows)) ? { ...state, bottleneck: undefined } : state;
}

/** Returns the count that a bottleneck allows. It falls with the throughput, unless requests hang or fail. */
export function bottleneckReplicas(
  { replicas, after }: Bottleneck,
  { endedAtMs }: CapacityState,
  { windows, nowMs }: Situation,
): number {
  const window = currentWindow(windows);
  const isCurrent = windowsSince(windows, endedAtMs, nowMs).includes(window);
  const share = after?.rate && isCurrent ? window.rate / after.rate / HEADROOM : 1;
  return Math.min(replicas, Math.max(1, ceil(replicas * share)));
}

function withReadyCount(state: CapacityState, { ready, nowMs }: Situation): CapacityState {
  const current = nowMs < state.limitUntilMs ? state : { ...state, limitRate: 0, limitUntilMs: 0 };
  if (ready === state.ready) return current;
  return {
    ...current,
    ready,
    changedAtMs: nowMs,
    reducedAtMs: ready < state.ready ? nowMs : 0,
    wokenAtMs: state.ready === 0 ? nowMs : state.wokenAtMs,
  };
}

function startTrial(
  { provenRate, limitRate }: CapacityState,
  window: RouteWindow,
  objective: Objective,
  situation: Situation,
): ScalingTrial {
  const { windows, ready, nowMs } = situation;
  // Saturated replicas hide the arrival rate, which is their throughput plus the growth of their queues.
  const arrivals = window.rate + backlogGrowth(windows);
  // Requests that time out are not throughput. A small step would leave all of them timing out, and look useless.
  // The step is limited by the rate that the replicas have handled before.
  const knownRate = ready * Math.max(provenRate, limitRate);
  const throughput = isFailing(window) ? Math.max(window.served, knownRate) : window.rate;
  const isSaturated = window.timed >= ENOUGH_RESPONSES && arrivals > GROWTH.min * throughput;
  const factor = Math.max(
    GROWTH.min,
    Math.min(GROWTH.blind, objective.growth(window, ready)),
    isSaturated ? Math.min(GROWTH.max, arrivals / throughput / HEADROOM) : 0,
  );
  return {
    before: pointOf(window, objective, ready),
    replicas: grown(ready, factor, objective),
    startedAtMs: nowMs,
    readyAtMs: 0,
    peakRate: peakRateOf(window, ready),
    isConfirmed: false,
  };
}

/** Returns the throughput of one replica, or 0 if most requests fail. The few that succeed do not show its limit. */
function peakRateOf(window: RouteWindow, ready: number): number {
  return isFailing(window) ? 0 : window.served / ready;
}

function isFailing({ served, rate }: RouteWindow): boolean {
  return served < rate / 2;
}

function grown(replicas: number, factor: number, { usefulReplicas }: Objective): number {
  return Math.max(replicas + 1, Math.min(usefulReplicas, ceil(replicas * factor)));
}

function advanceTrial(
  state: CapacityState,
  trial: ScalingTrial,
  objective: Objective,
  situation: Situation,
): CapacityState {
  const { ready, maxReplicas, nowMs } = situation;
  const { before } = trial;
  if (before === undefined) return { ...state, trial: undefined };
  if (ready <= before.replicas) return awaitTasks(state, trial, objective, situation);
  if (trial.readyAtMs > 0) return evaluateTrial(state, trial, before, objective, situation);
  const hasStarted =
    ready >= Math.min(trial.replicas, maxReplicas) ||
    nowMs - Math.max(trial.startedAtMs, state.changedAtMs) >= START_TIMEOUT_MS ||
    nowMs - trial.startedAtMs >= PROBE_INTERVAL_MS.first;
  return hasStarted ? { ...state, trial: { ...trial, readyAtMs: nowMs } } : state;
}

/** Keeps the trial's baseline current until its first task is ready. The first slow window is only partly affected. */
function awaitTasks(
  state: CapacityState,
  trial: ScalingTrial,
  objective: Objective,
  situation: Situation,
): CapacityState {
  const { windows, ready, nowMs } = situation;
  const { fast, short, stable, long } = windows;
  if ([short, currentWindow(windows)].every((window) => objective.isResolved(window, ready))) {
    return { ...state, trial: undefined, bottleneck: undefined, endedAtMs: nowMs };
  }
  // A probe starts from a long, steady baseline.
  if (state.bottleneck !== undefined) return state;
  const since = windowsSince(windows, Math.max(trial.startedAtMs, state.changedAtMs), nowMs);
  const window =
    since.findLast(
      ({ timed, lengthMs }) => timed >= ENOUGH_RESPONSES && lengthMs <= stable.lengthMs,
    ) ?? representative([fast, short, stable, long], 0);
  if (window === undefined || objective.isResolved(window, ready)) return state;
  const next = startTrial(state, window, objective, situation);
  const replicas = Math.max(trial.replicas, next.replicas);
  // With few timed responses, the baseline is a long window that can begin before the overload.
  const isSettled = windowsSince(windows, state.changedAtMs, nowMs).includes(fast);
  const latestRate = isSettled && window.lengthMs > short.lengthMs ? peakRateOf(fast, ready) : 0;
  const peakRate = Math.max(next.peakRate, latestRate, trial.isConfirmed ? trial.peakRate : 0);
  return { ...state, trial: { ...trial, before: next.before, replicas, peakRate, readyAtMs: 0 } };
}

function evaluateTrial(
  state: CapacityState,
  trial: ScalingTrial,
  before: OperatingPoint,
  objective: Objective,
  situation: Situation,
): CapacityState {
  const { rules, windows, ready, maxReplicas, nowMs } = situation;
  const since = windowsSince(windows, trial.readyAtMs, nowMs);
  const latest = representative(since, 0);
  if (latest === undefined) return state;
  const point = pointOf(latest, objective, ready);
  const isUsable = latest.timed >= ENOUGH_RESPONSES || latest.lengthMs >= METRIC_WINDOW_MS;
  const servesMore = since.some((window) =>
    hasMoreThroughput(before, pointOf(window, objective, ready), 'certain'),
  );
  const isConfirmed = trial.isConfirmed || servesMore;
  const hasHelped =
    servesMore || (latest.lengthMs >= SHORT_WINDOW_MS && isFaster(before, point, 'certain'));
  if (objective.isResolved(latest, hasHelped ? ready : before.replicas)) {
    if (!isUsable) return state;
    return finishTrial(state, { ...trial, isConfirmed }, objective.isMet(latest), situation);
  }
  // Wait while the replicas work off their queues, because they may already be enough.
  if (backlogGrowth(windows) < -0.1 * latest.rate) return state;
  const continued = (window: RouteWindow, peakRate: number): CapacityState => {
    const next = startTrial(state, window, objective, situation);
    const peak = Math.max(peakRate, next.peakRate);
    // At the maximum there is no next step, so the evaluation of this one continues.
    const step = ready < maxReplicas ? next : { ...trial, replicas: next.replicas };
    return { ...state, bottleneck: undefined, trial: { ...step, peakRate: peak, isConfirmed } };
  };
  // Replicas that serve clearly less than their peak are not saturated. They can be cold, or limited by a dependency.
  const areSaturated = latest.served / ready >= SATURATED * trial.peakRate;
  if (servesMore && areSaturated) return continued(latest, trial.peakRate);

  // Replicas are declared useless only after their warm-up. Later probes observe for longer, in case it is too short.
  const warm = windowsSince(windows, trial.readyAtMs + nsToMs(rules.warmupNs), nowMs);
  const window = representative(
    warm,
    state.bottleneck?.probes === 1 ? LONG_WINDOW_MS : METRIC_WINDOW_MS,
  );
  if (window === undefined) return state;
  if (window.timed < ENOUGH_RESPONSES && window.lengthMs < LONG_WINDOW_MS) return state;
  const after = pointOf(window, objective, ready);
  const limited = (replicas: number): CapacityState => {
    const bottleneck = bottleneckOf(state.bottleneck, trial, after, replicas, nowMs);
    return { ...state, trial: undefined, bottleneck };
  };
  // A wrong verdict costs minutes of overload, and one more step costs little. A likely improvement is enough here.
  const servesMoreWhenWarm = hasMoreThroughput(before, after, 'likely');
  if (servesMoreWhenWarm || isFaster(before, after, 'likely')) {
    if (objective.isResolved(window, ready)) {
      return finishTrial(state, { ...trial, isConfirmed }, objective.isMet(window), situation);
    }
    // A probe that only lowers the latency shows that the earlier peak rate is too high to size the service by.
    const peakRate = servesMoreWhenWarm || state.bottleneck === undefined ? trial.peakRate : 0;
    const areUnderused = after.rate / ready < UNDERUSED * peakRate;
    return ready >= maxReplicas && areUnderused ? limited(ready) : continued(window, peakRate);
  }
  const conclusive = Math.min(maxReplicas, grown(before.replicas, GROWTH.conclusive, objective));
  if (Math.max(ready, trial.replicas) < conclusive) {
    return {
      ...state,
      trial: { ...trial, replicas: conclusive, startedAtMs: nowMs, readyAtMs: 0 },
    };
  }
  return limited(before.replicas);
}

/** Ends a trial. If the trial has met the target, the rate per replica at which it was missed becomes the limit. */
function finishTrial(
  state: CapacityState,
  { peakRate, isConfirmed }: ScalingTrial,
  isMet: boolean,
  { updating, nowMs }: Situation,
): CapacityState {
  const ended = { ...state, trial: undefined, bottleneck: undefined, endedAtMs: nowMs };
  const isInformative = isConfirmed || (state.limitRate === 0 && state.bottleneck === undefined);
  if (updating || !isMet || !isInformative || peakRate === 0) return ended;
  return {
    ...ended,
    limitRate: peakRate,
    limitUntilMs: nowMs + LIMIT_TTL_MS[isConfirmed ? 'confirmed' : 'unconfirmed'],
    provenRate: Math.min(state.provenRate, HEADROOM * peakRate),
  };
}

/** Returns the result of a failed trial. `helpful` is the highest count that has brought an improvement. */
function bottleneckOf(
  earlier: Bottleneck | undefined,
  { before, peakRate }: ScalingTrial,
  after: OperatingPoint,
  helpful: number,
  nowMs: number,
): Bottleneck {
  // The last helpful step can have added more replicas than the bottleneck is able to feed.
  const needed =
    peakRate > 0 && !isFailingPoint(after) ? ceil(after.rate / (HEADROOM * peakRate)) : helpful;
  const probes = earlier === undefined ? 0 : earlier.probes + 1;
  return {
    before,
    after,
    replicas: Math.max(1, Math.min(helpful, earlier?.replicas ?? needed)),
    atMs: nowMs,
    probeAtMs: nowMs + Math.min(PROBE_INTERVAL_MS.max, PROBE_INTERVAL_MS.first * 2 ** probes),
    probes,
    peakRate,
  };
}

function reviewBottleneck(
  state: CapacityState,
  bottleneck: Bottleneck,
  objective: Objective,
  situation: Situation,
): CapacityState {
  const { windows, ready, nowMs } = situation;
  const { after, atMs, probeAtMs } = bottleneck;
  const window = representative(windowsSince(windows, atMs, nowMs), METRIC_WINDOW_MS);
  if (window === undefined) return state;
  if (after === undefined || objective.isResolved(window, bottleneck.replicas)) {
    return { ...state, bottleneck: undefined, endedAtMs: nowMs - window.lengthMs };
  }
  const settled = windowsSince(windows, state.changedAtMs, nowMs);
  if (!settled.includes(window) || ready >= situation.maxReplicas) return state;
  const changed = hasChanged(after, pointOf(window, objective, ready));
  // Latency also keeps rising behind an overloaded dependency, so it starts probes less readily than throughput does.
  const isEarly = changed.rate || (changed.latency && nowMs - atMs >= (probeAtMs - atMs) / 4);
  if (!isEarly && nowMs < probeAtMs) return state;
  const trial = startTrial(state, window, objective, situation);
  const replicas = grown(ready, GROWTH.conclusive, objective);
  const peakRate = Math.max(trial.peakRate, bottleneck.peakRate);
  return { ...state, trial: { ...trial, replicas, peakRate } };
}

function pointOf(window: RouteWindow, objective: Objective, replicas: number): OperatingPoint {
  const { served, timed, lengthMs } = window;
  const responses = Math.round((served * lengthMs) / 1000);
  return { replicas, rate: served, latencyMs: objective.latencyOf(window), responses, timed };
}

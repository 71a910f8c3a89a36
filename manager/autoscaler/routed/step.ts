// Chooses the count and the baseline of a trial's next step.
import type { CapacityState } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { grown } from '../trial/machine.ts';
import type { Step } from '../trial/objective.ts';
import { capacityOf, HEADROOM } from './replica-limit.ts';
import { isSilent } from './symptoms.ts';
import type { Traffic } from './traffic.ts';
import { MIN_RESPONSES, type RouteWindow, SHORT_WINDOW_MS } from './windows.ts';

/** Factors by which a step multiplies the count. Only a measured excess of arrivals justifies more than `blind`. */
const GROWTH = { min: 1.25, blind: 2, max: 8 } as const;
/** A smaller share of abandoned requests occurs without any overload. */
const WASTED_SHARE = 0.01;
const NO_RESPONSES = { rate: 0, served: 0, timed: 0, medianMs: 0 } as const;

/** Returns the count that no step needs to exceed. */
export function usefulReplicas(traffic: Traffic): number {
  const { short, stable } = traffic.situation.windows;
  // Rejected requests are not in progress, so the concurrency does not show how many tasks they need.
  return traffic.rejects(short) || traffic.rejects(stable) ? Infinity : traffic.goal.usefulReplicas;
}

/** Returns the step that the traffic in `window` calls for. `earlier` is the trial so far. */
export function stepFor(
  traffic: Traffic,
  state: CapacityState,
  window: RouteWindow,
  earlier?: Step,
): Step {
  const { windows, ready } = traffic.situation;
  const hangs = traffic.hangs(window);
  const isBlind = hangs || isSilent(window) || traffic.isCollapsed(window);
  // A long window can begin before the overload. The first windows of a new trial are only partly affected.
  const isSettled = traffic.since(state.changedAtMs).includes(windows.fast);
  const isLong = isSettled && window.lengthMs > SHORT_WINDOW_MS;
  const isProvisional =
    earlier?.before.replicas === ready && !earlier.isConfirmed && !earlier.isPeakUncertain;
  const peakRate = Math.max(
    isProvisional ? 0 : (earlier?.peakRate ?? 0),
    traffic.capacityIn(window),
    isLong || isBlind ? traffic.capacityIn(windows.fast) : 0,
  );
  const factor = isBlind
    ? growthByDemand(traffic, window, capacityOf(state, peakRate))
    : growthByThroughput(traffic, window);
  return {
    // The last responses before a hang do not describe it.
    before: traffic.point(hangs ? { ...window, ...NO_RESPONSES } : window),
    replicas: grown(ready, factor, usefulReplicas(traffic)),
    peakRate,
    isConfirmed: earlier?.isConfirmed ?? false,
    // Tasks that work for clients that have left serve less than they can.
    ...((isBlind || window.abandoned > WASTED_SHARE || earlier?.isPeakUncertain) && {
      isPeakUncertain: true,
    }),
    ...((traffic.rejects(window) || earlier?.hasRejected) && { hasRejected: true }),
  };
}

/** Sizes a step while the responses do not show the capacity. A small step would fail too, and look useless. */
function growthByDemand(traffic: Traffic, window: RouteWindow, knownRate: number): number {
  const { windows, ready } = traffic.situation;
  const arrivals = traffic.arrivalRate(window);
  const byRate = arrivals > 0 ? arrivals / (HEADROOM * knownRate) : 0;
  const wanted = Math.min(byRate, windows.fast.concurrent);
  return Math.min(GROWTH.max, Math.max(GROWTH.blind, wanted / ready));
}

function growthByThroughput(traffic: Traffic, window: RouteWindow): number {
  const arrivals = traffic.arrivalRate(window);
  const handled = window.rate * (1 - window.abandoned - window.rejected);
  const isSaturated =
    traffic.isLoaded(window) && window.timed >= MIN_RESPONSES && arrivals > GROWTH.min * handled;
  // A server that sheds load still serves what it can. One that rejects everything can be down for maintenance.
  const excess = handled > 0 ? Math.min(GROWTH.max, arrivals / handled / HEADROOM) : GROWTH.blind;
  const byGoal = Math.min(GROWTH.blind, traffic.goal.growth(window, traffic.situation.ready));
  // The percentile of a tail can be the patience of a few clients, which is unrelated to the load.
  const isPatience = window.abandoned > 0 && traffic.isTail(window);
  return Math.max(GROWTH.min, isPatience ? 0 : byGoal, isSaturated ? excess : 0);
}

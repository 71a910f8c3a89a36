// Computes the count from the arrivals, the backlog and the capacity of a task.
import type { CapacityState as State } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { REPORT_DELAY_MS } from '../../integrations/traffic/table.ts';
import { ceil } from '../ratio.ts';
import type { Trial } from '../trial/objective.ts';
import { demandOf, hasMoreDemand } from './comparison.ts';
import type { Measurement, RouteWindow, Situation } from './windows.ts';
import { FEW, MARGIN, noiseOf, pointOf, RARE, UTILIZATION } from './windows.ts';

/** The time in which the tasks should work off the requests that wait. */
export const DRAIN_S = 8;
/** The factors by which a step multiplies the count if no capacity explains the missed target. */
export const GROWTH = { min: 1.5, max: 2 } as const;
/** Tasks that serve less than this fraction of what they have served before are probably limited by something else. */
export const UNDERUSED = 0.6;

/** Measures by a window. Without one, it uses the newest samples of a queue, if they began after `sinceMs`. */
export function measure(window: RouteWindow | undefined, sinceMs: number, s: Situation) {
  if (!window) return s.nowMs - sinceMs < REPORT_DELAY_MS ? undefined : measureQueue(s);
  const { lost, rejected, medianMs, answered, arrivals, isSaturated, quickBusy } = window;
  const point = pointOf(window, s.ready, s.windows.queue?.waiting);
  // Quick responses to only a part of the arrivals are those before a hang.
  const isLoaded = medianMs > s.slowMs || rejected > 0 || answered > UTILIZATION * arrivals;
  const isWorking = !s.windows.queue && !quickBusy && isLoaded && lost - rejected < 1 - UTILIZATION;
  const isFull = isSaturated || (isWorking && usualNeed(window, s) >= s.ready);
  return { point, window, showsCapacity: isFull && point.responses >= FEW };
}

/** Measures by the proxies' newest samples, which show a burst three seconds before the windows do. */
function measureQueue({ ready, rules, windows }: Situation): Measurement | undefined {
  const { queue, fast, stable } = windows;
  if (rules.fast.disabled || !queue || queue.waiting < ready + FEW / MARGIN) return undefined;
  const { arrivedPerSecond, answeredPerSecond, waiting, windowMs } = queue;
  const responses = Math.round((answeredPerSecond * windowMs) / 1000);
  // The samples omit the proxies that have no queue.
  const demand = Math.max(arrivedPerSecond, fast.arrivals);
  const rate = Math.max(answeredPerSecond, demand > arrivedPerSecond ? fast.answered : 0);
  const sample = { replicas: ready, demand, rate, waiting, responses, windowMs };
  const point = { ...sample, timed: 0, latencyMs: 0, failed: stable.failed };
  return { point, showsCapacity: queue.isSaturated && responses >= FEW / MARGIN };
}

/** Reports whether the load has just risen beyond that of `point`, and overloads the tasks. */
export function isBurst(point: Trial['before'], s: Situation): boolean {
  const { short, queue } = s.windows;
  const isFull = short.medianMs > s.slowMs || short.abandoned + short.rejected > RARE;
  return (isFull || !!queue) && hasMoreDemand(point, pointOf(short), 1.5);
}

/** Returns the number of tasks that the usual request needs, if it is quick or a long poll. A static file counts as 50 ms. */
export function usualNeed(window: RouteWindow, s: Situation): number {
  const usualMs = (window.medianMs || Infinity) < 10_000 ? Math.max(50, window.medianMs) : s.slowMs;
  const isCalm = !s.windows.queue && window.rejected <= s.missBudget && usualMs <= s.slowMs;
  const rate = s.isFlood ? window.answered : window.arrivals;
  return isCalm ? (rate * usualMs) / 1000 / UTILIZATION : Infinity;
}

/** Returns the number of tasks that the arrivals and the backlog need, if each can serve `capacity` requests per second. */
export function needOf(point: Trial['before'], capacity: number): number {
  const arrivals = demandOf(point);
  return Math.max(arrivals / UTILIZATION, arrivals + (point.waiting ?? 0) / DRAIN_S) / capacity;
}

/** Takes the next step of a trial. */
export function withStep(state: State, trial: Partial<Trial>, now: Measurement, s: Situation) {
  const { point: before, showsCapacity } = now;
  const ready = before.replicas;
  const { peakRate: peak = 0, isConfirmed = false, startedAtMs: since = 0 } = trial;
  // Earlier rates are outdated once tasks have helped, because requests can have become more expensive.
  const { limitRate = 0, provenRate = 0 } = isConfirmed && trial.before ? {} : state;
  const atLeast = Math.max(peak, limitRate, provenRate);
  // The estimate errs towards fewer tasks, because a further step is quicker than a scale-down.
  const measured = (before.rate / ready) * (1 + noiseOf(before.responses));
  const known = showsCapacity && measured >= UNDERUSED * atLeast ? measured : limitRate;
  const capacity = known > 0 && needOf(before, known) > ready ? known : undefined;
  const growth = Math.min(GROWTH.max, Math.max(GROWTH.min, needOf(before, atLeast || 1) / ready));
  // A queue's first samples have few requests, so a single task could come too late.
  const least = before.waiting ? ready + 3 : 0;
  const replicas = Math.max(least, ceil(capacity ? needOf(before, capacity) : growth * ready));
  // The tasks look too quick in a queue's first second, when static files overtake the pages, and by chance in a shorter sample.
  const isReliable = !before.waiting || (trial.before && (before.windowMs ?? 0) > 900);
  const peakRate = Math.max(peak, showsCapacity && isReliable ? before.rate / ready : 0);
  const startedAtMs = trial.before?.replicas === ready ? since : s.nowMs;
  const step = { before, replicas, capacity, peakRate, isConfirmed, startedAtMs, readyAtMs: 0 };
  // After a recent change, a miss comes from a scale-down or from cold tasks. Idle time corrects their capacity later, unless they reject requests.
  const isRecent = s.nowMs - state.changedAtMs < 30_000;
  const isCold = !state.reducedAtMs && (!trial.before || !!now.window?.rejected);
  const cause = isCold ? { isPeakUncertain: true } : !trial.before && { isConfirmed: true };
  return { ...state, trial: { ...trial, ...step, ...(isRecent && cause) } };
}

// Computes the count from the arrivals, the backlog and the capacity of a task.
import type { OperatingPoint } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { ceil } from '../ratio.ts';
import { demandOf, pointOf } from './comparison.ts';
import { type Situation, UTILIZATION } from './misses.ts';
import { FEW, noiseOf, type RouteWindow } from './windows.ts';

/** The time in which the tasks should work off the requests that wait. */
export const DRAIN_S = 8;
/** The factors by which a step multiplies the count if no capacity explains the missed target. */
export const GROWTH = { min: 1.5, max: 2 } as const;
/** Tasks that serve less than this fraction of what they have served before are probably limited by something else. */
export const UNDERUSED = 0.6;

/** `showsCapacity` is false if the tasks may have been idle, or have worked for clients that had left. */
export type Measurement = Readonly<{ point: OperatingPoint; showsCapacity: boolean }>;

export function measure(window: RouteWindow, { ready, windows, slowMs }: Situation): Measurement {
  const { lost, rejected, medianMs, answered, arrivals } = window;
  const point = pointOf(window, ready, windows.queue?.waiting);
  // Quick responses to only a part of the arrivals are those before a hang.
  const isLoaded = medianMs > slowMs || rejected > 0 || answered > UTILIZATION * arrivals;
  const isWorking = !windows.queue && isLoaded && lost - rejected < 1 - UTILIZATION;
  return { point, showsCapacity: (window.isSaturated || isWorking) && point.responses >= FEW };
}

/** Measures by the proxies' newest samples, which show a burst three seconds before the windows do. */
export function measureQueue({ ready, rules, windows }: Situation): Measurement | undefined {
  if (rules.fast.disabled || !windows.queue || windows.queue.waiting < ready + FEW / 2)
    return undefined;
  const { arrivedPerSecond, answeredPerSecond, waiting, windowMs } = windows.queue;
  const size = { responses: Math.round((answeredPerSecond * windowMs) / 1000), timed: 0, windowMs };
  // The samples omit the proxies that have no queue.
  const demand = Math.max(arrivedPerSecond, windows.fast.arrivals);
  const rate = Math.max(answeredPerSecond, demand > arrivedPerSecond ? windows.fast.answered : 0);
  const point = {
    replicas: ready,
    demand,
    rate,
    waiting,
    latencyMs: 0,
    ...size,
    failed: windows.stable.failed,
  };
  return { point, showsCapacity: windows.queue.isSaturated && size.responses >= FEW / 2 };
}

/** Returns the number of tasks that the arrivals and the backlog need, if each can serve `capacity` requests per second. */
export function needOf(point: OperatingPoint, capacity: number): number {
  const arrivals = demandOf(point);
  return Math.max(arrivals / UTILIZATION, arrivals + (point.waiting ?? 0) / DRAIN_S) / capacity;
}

/** Returns the count for a missed target. A task has served `atLeast` requests per second, and `known` is its capacity or 0. */
export function stepFor({ point, showsCapacity }: Measurement, atLeast: number, known: number) {
  const { replicas: ready, rate, responses } = point;
  // The estimate errs towards fewer tasks, because a further step is quicker than a scale-down.
  const measured = (rate / ready) * (1 + noiseOf(responses) / 2);
  const capacity = showsCapacity && measured >= UNDERUSED * atLeast ? measured : known;
  const need = capacity > 0 ? needOf(point, capacity) : 0;
  if (need > ready) return { before: point, replicas: ceil(need), capacity };
  const growth = Math.min(GROWTH.max, Math.max(GROWTH.min, needOf(point, atLeast || 1) / ready));
  return { before: point, replicas: ceil(growth * ready), capacity: undefined };
}

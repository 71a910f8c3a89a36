// Compares a service's results at two points.
import type { OperatingPoint as Point } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { countIn, ENOUGH, FEW, noiseOf, RARE, type RouteWindow } from './windows.ts';

/** A result has changed if it differs by this factor, and by more than chance explains. */
const CHANGE = 1.15;

export function pointOf(window: RouteWindow, replicas: number, waiting = 0): Point {
  const { arrivals: demand, answered: rate, timed, missed, failed, medianMs: latencyMs } = window;
  const size = { timed, responses: Math.round(countIn(rate, window)), windowMs: window.lengthMs };
  return { replicas, demand, rate, waiting, latencyMs, missed, failed, ...size };
}

/** Version 0.5.0 did not store the demand. */
export const demandOf = ({ demand, rate }: Point) => demand ?? rate;

export const servesMore = (a: Point, b: Point, doubt = 1) => rises(a.rate, b.rate, [a, b], doubt);
/** Reports whether more tasks serve more. If the earlier ones kept up and were as quick, that only shows a higher load. */
export const gains = (a: Point, b: Point, doubt = 1) =>
  (CHANGE * a.rate < demandOf(a) || !a.timed || isQuicker(a, b)) &&
  b.responses >= FEW &&
  servesMore(a, b, doubt);
export const hasMoreDemand = (a: Point, b: Point) =>
  rises(CHANGE * demandOf(a), demandOf(b), [a, b], 1);

/** Reports whether responses are quicker at `b`, fewer miss the target, or the queue has gone. In a queue, the first two depend on its order. */
export function isFaster(a: Point, b: Point, doubt = 1): boolean {
  if (a.waiting && !a.timed && !b.waiting) return CHANGE * b.rate > demandOf(b);
  return (
    !b.waiting &&
    ((isQuicker(a, b, doubt) && CHANGE * b.rate > demandOf(b)) || falls('missed', a, b))
  );
}

/** Reports whether more responses are errors at `b`, and a smaller share of the visitors is served. */
export function failsMore(a: Point, b: Point): boolean {
  const served = (point: Point) => (point.rate * (1 - (point.failed ?? 0))) / demandOf(point);
  return (
    b.responses >= ENOUGH && falls('failed', b, a) && CHANGE * served(b) < Math.min(1, served(a))
  );
}

/** The median says nothing about rare misses. */
const isQuicker = (a: Point, b: Point, doubt = 1) =>
  (!a.missed || a.missed > RARE) &&
  b.latencyMs * (CHANGE + (doubt * noiseIn(a, b)) / 2) < a.latencyMs;

export function falls(share: 'missed' | 'failed', a: Point, b: Point): boolean {
  const [high, low] = [a[share] ?? 0, b[share] ?? 0];
  const pooled = (high * sizeOf(a) + low * sizeOf(b)) / (sizeOf(a) + sizeOf(b));
  return high > CHANGE * low + Math.sqrt(pooled * (1 - pooled)) * noiseIn(a, b);
}

const sizeOf = ({ timed, responses }: Point) => timed || responses;
const noiseIn = (a: Point, b: Point) => Math.hypot(noiseOf(sizeOf(a)), noiseOf(sizeOf(b)));

/** Compares two rates of random events. The square root of a count has a standard deviation of 0.5, whatever the count. */
function rises(from: number, to: number, points: readonly Point[], doubt: number): boolean {
  const variance = points.reduce((sum, { windowMs = Infinity }) => sum + 1000 / windowMs, 0);
  return Math.sqrt(to) - Math.sqrt(CHANGE * from) > doubt * Math.sqrt(variance);
}

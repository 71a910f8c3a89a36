// Compares a service's results at two points.
import type { OperatingPoint as Point } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { ENOUGH, FEW, MARGIN, noiseOf, RARE } from './windows.ts';

/** A result has changed if it differs by this factor, and by more than chance explains. */
const CHANGE = 1.15;
/** The field is optional only because the points of other metrics have no demand. */
export const demandOf = ({ demand = 0 }: Point) => demand;
export const hasRareMisses = ({ missed = 1 }: Point) => missed <= RARE;
const keepsUp = (point: Point) => CHANGE * point.rate > demandOf(point);

/** Reports whether more tasks serve more. If the earlier ones kept up and were as quick, that only shows a higher load. */
export const gains = (a: Point, b: Point, doubt = 1) =>
  (!keepsUp(a) || !a.timed || isQuicker(a, b)) && b.responses >= FEW && rises(a, b, 'rate', doubt);
export const hasMoreDemand = (a: Point, b: Point, doubt = 1) =>
  rises(a, b, 'demand', doubt, CHANGE * CHANGE);
/** Reports whether `b` serves less, although its load is not lower. */
export const servesLess = (a: Point, b: Point) => rises(b, a, 'rate') && !hasMoreDemand(b, a);

/** Reports whether responses are quicker at `b`, fewer miss the target, or the queue has gone. In a queue, the first two depend on its order. */
export function isFaster(a: Point, b: Point, doubt = 1): boolean {
  const isQuick = (a.waiting && !a.timed) || isQuicker(a, b, doubt);
  return !b.waiting && b.rate > 0 && ((isQuick && keepsUp(b)) || falls('missed', a, b));
}

/** Reports whether more responses are errors at `b`, and a smaller share of the visitors is served. */
export function failsMore(a: Point, b: Point): boolean {
  const served = (point: Point) => (point.rate * (1 - (point.failed ?? 0))) / demandOf(point);
  const servesFewer = CHANGE * served(b) < Math.min(1, served(a));
  return servesFewer && b.responses >= ENOUGH && falls('failed', b, a);
}

/** The median says nothing about rare misses. */
const isQuicker = (a: Point, b: Point, doubt = 1) =>
  !(a.missed && hasRareMisses(a)) && b.latencyMs * (CHANGE + doubt * noiseIn(a, b)) < a.latencyMs;

export function falls(share: 'missed' | 'failed', a: Point, b: Point): boolean {
  const [high, low] = [a[share] ?? 0, b[share] ?? 0];
  const pooled = (high * sizeOf(a) + low * sizeOf(b)) / (sizeOf(a) + sizeOf(b));
  return high > CHANGE * low + MARGIN * Math.sqrt(pooled * (1 - pooled)) * noiseIn(a, b);
}

const sizeOf = ({ timed, responses }: Point) => timed || responses;
const noiseIn = (a: Point, b: Point) => Math.hypot(noiseOf(sizeOf(a)), noiseOf(sizeOf(b)));

/** Compares two rates of random events. The square root of a count has a standard deviation of 0.5, whatever the count. */
function rises(a: Point, b: Point, of: 'rate' | 'demand', doubt = 1, factor = CHANGE) {
  const noise = Math.sqrt(1000 / (a.windowMs ?? Infinity) + 1000 / (b.windowMs ?? Infinity));
  return Math.sqrt(b[of] ?? 0) - Math.sqrt(factor * (a[of] ?? 0)) > doubt * noise;
}

import type { OperatingPoint } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { METRIC_WINDOW_MS } from '../../../shared/model/autoscale/autoscale.ts';
import type { RouteWindow } from './windows.ts';

/** Replicas helped if throughput or latency improved by this fraction, or by a third of a smaller step. */
const IMPROVEMENT = 0.15;
/** Factors by which the demand or the latency must change to count as a different load. */
const CHANGE = { rate: 1.15, latency: 1.5 } as const;
/** The number of standard deviations by which a difference must exceed its threshold. A check that is
 * repeated every second needs the most. */
const DEVIATIONS = { likely: 1, certain: 2, repeated: 3 } as const;

type Confidence = keyof typeof DEVIATIONS;

export function pointOf(window: RouteWindow, replicas: number): OperatingPoint {
  const { rate: demand, served: rate, timed, lengthMs: windowMs, medianMs, missed } = window;
  const responses = Math.round((rate * windowMs) / 1000);
  return { replicas, rate, latencyMs: medianMs, responses, timed, demand, missed, windowMs };
}

export function hasMoreThroughput(
  before: OperatingPoint,
  after: OperatingPoint,
  confidence: Confidence,
): boolean {
  const required = before.rate * requiredGain(before, after);
  return exceeds(after.rate, required, [before, after], confidence);
}

/** Reports whether the typical request has become faster, or fewer requests miss the target. */
export function isFaster(
  before: OperatingPoint,
  after: OperatingPoint,
  confidence: Confidence,
): boolean {
  if (isFailingPoint(after) || after.timed === 0) return false;
  const margin = noise(before.timed, after.timed, confidence);
  const gain = requiredGain(before, after);
  return after.latencyMs * (gain + margin) < before.latencyMs || missesMore(before, after, gain);
}

/** Reports whether the demand has clearly risen from `before` to `after`. */
export function hasMoreDemand(before: OperatingPoint, after: OperatingPoint): boolean {
  return exceeds(demandOf(after), demandOf(before) * CHANGE.rate, [before, after], 'repeated');
}

/** Reports whether the throughput has clearly risen, whatever the replicas. */
export function hasRecovered(before: OperatingPoint, after: OperatingPoint): boolean {
  return exceeds(after.rate, before.rate * CHANGE.rate, [before, after], 'repeated');
}

/** Reports whether requests have clearly become slower, or miss the target more often. */
export function isSlower(before: OperatingPoint, after: OperatingPoint): boolean {
  if (isFailingPoint(before) || before.timed === 0) return false;
  const latency = CHANGE.latency + noise(before.timed, after.timed, 'certain');
  return after.latencyMs > before.latencyMs * latency || missesMore(after, before, CHANGE.latency);
}

/** Reports whether most requests failed. The latency then depends on timeouts rather than on the replicas. */
export function isFailingPoint(point: OperatingPoint): boolean {
  return point.rate < demandOf(point) / 2;
}

/** Reports whether most requests met the target. The others can belong to a slow endpoint, or be long polls. */
export function missesOnlyTail(point: OperatingPoint, slowMs: number): boolean {
  return point.timed > 0 && point.latencyMs <= slowMs && !isFailingPoint(point);
}

/** Version 0.5.0 did not store the demand. */
export function demandOf({ demand, rate }: OperatingPoint): number {
  return demand ?? rate;
}

/** Reports whether the share of misses in `worse` certainly exceeds `factor` times that in `better`. */
function missesMore(worse: OperatingPoint, better: OperatingPoint, factor: number): boolean {
  if (worse.missed === undefined || better.missed === undefined) return false;
  const pooled =
    (worse.missed * worse.timed + better.missed * better.timed) / (worse.timed + better.timed);
  const margin = Math.sqrt(pooled * (1 - pooled)) * noise(worse.timed, better.timed, 'certain');
  return worse.missed > factor * better.missed + margin;
}

/** Compares two rates of random events. The square root of a count has a standard deviation of 0.5, whatever the count. */
function exceeds(
  rate: number,
  threshold: number,
  points: readonly OperatingPoint[],
  confidence: Confidence,
): boolean {
  const variance = points.reduce((sum, { windowMs = METRIC_WINDOW_MS }) => sum + 250 / windowMs, 0);
  return Math.sqrt(rate) - Math.sqrt(threshold) > DEVIATIONS[confidence] * Math.sqrt(variance);
}

function requiredGain(before: OperatingPoint, after: OperatingPoint): number {
  return 1 + Math.min(IMPROVEMENT, (after.replicas / before.replicas - 1) / 3);
}

/** Returns the relative difference that chance causes between two samples of the given sizes. */
function noise(a: number, b: number, confidence: Confidence): number {
  return DEVIATIONS[confidence] * Math.sqrt(1 / Math.max(1, a) + 1 / Math.max(1, b));
}

import type { OperatingPoint } from '../../../shared/gen/shoal/v1/autoscale.ts';

/** Replicas helped if throughput or latency improved by this fraction, or by a third of a smaller step. */
const IMPROVEMENT = 0.15;
/** Factors by which throughput or latency must rise to count as a different load. */
const CHANGE = { rate: 1.15, latency: 1.5 } as const;
/** The number of standard deviations by which a difference must exceed its threshold. */
const DEVIATIONS = { likely: 1, certain: 2 } as const;

type Confidence = keyof typeof DEVIATIONS;

export function hasMoreThroughput(
  before: OperatingPoint,
  after: OperatingPoint,
  confidence: Confidence,
): boolean {
  const margin = noise(before.responses, after.responses, confidence);
  return after.rate > before.rate * (requiredGain(before, after) + margin);
}

export function isFaster(
  before: OperatingPoint,
  after: OperatingPoint,
  confidence: Confidence,
): boolean {
  if (isFailingPoint(after)) return false;
  const margin = noise(before.timed, after.timed, confidence);
  return after.latencyMs * (requiredGain(before, after) + margin) < before.latencyMs;
}

/** Reports whether throughput and latency have clearly risen. */
export function hasChanged(
  before: OperatingPoint,
  after: OperatingPoint,
): Readonly<{ rate: boolean; latency: boolean }> {
  const rate = CHANGE.rate + noise(before.responses, after.responses, 'certain');
  const latency = CHANGE.latency + noise(before.timed, after.timed, 'certain');
  return {
    rate: after.rate > before.rate * rate,
    latency: !isFailingPoint(before) && after.latencyMs > before.latencyMs * latency,
  };
}

/** Reports whether most requests failed. The latency then depends on the route's timeout rather than on the replicas. */
export function isFailingPoint({ responses, timed }: OperatingPoint): boolean {
  return responses < timed / 2;
}

function requiredGain(before: OperatingPoint, after: OperatingPoint): number {
  return 1 + Math.min(IMPROVEMENT, (after.replicas / before.replicas - 1) / 3);
}

/** Returns the relative difference that chance causes between two samples of the given sizes. */
function noise(a: number, b: number, confidence: Confidence): number {
  return DEVIATIONS[confidence] * Math.sqrt(1 / Math.max(1, a) + 1 / Math.max(1, b));
}

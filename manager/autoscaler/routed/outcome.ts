import type { ScaleMemory } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { ScaleReason } from '../reasons.ts';
import type { Read } from '../types.ts';

/** Reasons that are less informative than a trial or a bottleneck. */
const REPLACEABLE: ReadonlySet<ScaleReason> = new Set([
  'within-tolerance',
  'as-needed',
  'below-target',
  'stabilized-down',
  'fast-window-holds',
  'cooling-down',
  'at-min',
]);

/** Adds a metric's trial or bottleneck to the explanation of a decision. The replica count does not change. */
export function withFinding<
  T extends Readonly<{ reason: ScaleReason; message: string; load?: string }>,
>(target: T, reads: readonly Read[]): T {
  const finding = reads.find((read) => read.finding !== undefined)?.finding;
  if (finding === undefined || !REPLACEABLE.has(target.reason)) return target;
  const load = target.load ?? target.message;
  return { ...target, reason: finding.reason, message: `${finding.message}; ${load}` };
}

/** Returns the part of the scaling history that latency and concurrency metrics use. Other services store nothing. */
export function capacityMemory(reads: readonly Read[]): Pick<ScaleMemory, 'capacity'> {
  if (reads.every(({ capacity }) => capacity === undefined)) return {};
  return { capacity: { metrics: reads.flatMap(({ capacity }) => capacity ?? []) } };
}

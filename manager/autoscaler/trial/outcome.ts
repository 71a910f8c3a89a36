import type {
  Bottleneck,
  OperatingPoint,
  ScaleMemory,
  ScalingTrial,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import { formatTime, tasks } from '../format.ts';
import type { ScaleReason } from '../reasons.ts';
import type { Finding, Read } from '../types.ts';

/** Reasons that are less informative than a trial or a bottleneck. */
const REPLACEABLE: ReadonlySet<ScaleReason> = new Set([
  'within-tolerance',
  'as-needed',
  'below-target',
  'stabilized-down',
  'fast-window-holds',
  'cooling-down',
  'at-min',
  'not-ready',
]);

type PointText = (point: OperatingPoint) => string;

/** Explains a trial that has all of its tasks. Until then, the decision explains why it adds them or cannot. */
export function trialFinding(
  { before, replicas: wanted }: ScalingTrial,
  replicas: number,
  describe: PointText,
): Finding | undefined {
  if (before === undefined || replicas < wanted) return undefined;
  const message = `checking whether ${tasks(replicas)} do better than ${describe(before)}`;
  return { reason: 'evaluating', message };
}

/** Explains a bottleneck by the measurements that showed it. `hint` is a further observation. */
export function bottleneckFinding(
  bottleneck: Bottleneck,
  allowed: number,
  describe: PointText,
  hint = '',
): Finding {
  const { before, after, probeAtMs, isHarmful } = bottleneck;
  const [first, second] = [before, after].map((point) => point && describe(point));
  const figures =
    (after?.replicas ?? 0) > (before?.replicas ?? 0)
      ? `compared ${first} with ${second}`
      : `measured ${second}`;
  const observed = `${figures}${hint}`;
  const [verdict, end] = isHarmful
    ? ['more replicas made things worse', 'at most until']
    : ['more replicas do not help', 'until the load changes or until'];
  const message = `${verdict}: ${observed}; limited to ${tasks(allowed)} ${end} ${formatTime(probeAtMs)}`;
  return { reason: 'bottleneck', message, observed, ...(isHarmful && { isHarmful }) };
}

/** Adds a metric's trial or bottleneck to the explanation of a decision. The replica count does not change. */
export function withFinding<
  T extends Readonly<{ reason: ScaleReason; message: string; load?: string }>,
>(target: T, reads: readonly Read[]): T {
  const finding = reads.find((read) => read.finding !== undefined)?.finding;
  if (finding === undefined || !REPLACEABLE.has(target.reason)) return target;
  const load = target.load ?? target.message;
  return { ...target, reason: finding.reason, message: `${finding.message}; ${load}` };
}

/** Returns the part of the scaling history that trials use. A service without such a state stores nothing. */
export function capacityMemory(reads: readonly Read[]): Pick<ScaleMemory, 'capacity'> {
  if (reads.every(({ capacity }) => capacity === undefined)) return {};
  return { capacity: { metrics: reads.flatMap(({ capacity }) => capacity ?? []) } };
}

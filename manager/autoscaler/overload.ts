import type { Overload, ScaleMemory } from '../../shared/gen/shoal/v1/autoscale.ts';
import type { FilledAutoscaleSpec } from '../../shared/model/autoscale/autoscale.ts';
import type { OverloadReason } from '../model/services/scaling.ts';
import { tasks } from './format.ts';
import type { Imbalance } from './imbalance.ts';
import type { Limits } from './limits.ts';
import { targetPhrase } from './messages.ts';
import type { ScaleReason } from './reasons.ts';
import { countIn, FEW } from './routed/windows.ts';
import type { ReplicaTarget } from './target.ts';
import type { DecisionInput, MetricInput, Read } from './types.ts';

/** An overload or a shortage ends when it has not been observed for this long, because measurements vary around a target. */
export const END_AFTER_MS = 15_000;

type Outcome = Readonly<{
  rules: FilledAutoscaleSpec;
  limits: Limits;
  reads: readonly Read[];
  input: DecisionInput;
  wanted: ReplicaTarget;
  imbalance: Imbalance | undefined;
  /** The metric that suffers because no node has idle CPU. */
  starved: Read | undefined;
  /** The reason why `wanted` is not applied. */
  hold: ScaleReason | undefined;
  nowMs: number;
}>;

type OverloadMemory = Pick<ScaleMemory, 'overload' | 'isOneClient'>;

/** Returns the part of the scaling history that the problem `service-overloaded` and node autoscaling read. */
export function overloadMemory(known: ScaleMemory, outcome: Outcome): OverloadMemory | undefined {
  const isOneClient = isFromOneClient(known, outcome);
  const overload = overloadOf(known.overload, isOneClient, outcome);
  if (overload === undefined && !isOneClient) return undefined;
  return { ...(overload && { overload }), ...(isOneClient && { isOneClient }) };
}

export function hasOverloadChanged(
  stored: OverloadMemory | undefined,
  now: OverloadMemory,
): boolean {
  return stored?.overload?.cause !== now.overload?.cause || stored?.isOneClient !== now.isOneClient;
}

function isFromOneClient(known: ScaleMemory, { input, reads }: Outcome): boolean {
  if (input.metrics.some((metric) => metric.kind === 'routed' && metric.isOneClient)) return true;
  // The tasks that the client has caused can be pending for the whole scale-down window.
  const isPending =
    known.isOneClient && (known.shortage || input.tasks.some(({ phase }) => phase !== 'ready'));
  const hasOtherCause = reads.some(
    ({ isMissed }, at) => isMissed && !hasFewMisses(input.metrics[at]),
  );
  return Boolean(isPending) && !hasOtherCause;
}

/** A few misses can be the client's last ones, or the first that a new leader has seen. */
function hasFewMisses(metric: MetricInput | undefined): boolean {
  if (metric?.kind !== 'routed' || metric.windows === undefined) return false;
  const { long, queue } = metric.windows;
  return queue === undefined && countIn(long.missed * long.rate, long) < 2 * FEW;
}

function overloadOf(
  known: Overload | undefined,
  isOneClient: boolean,
  outcome: Outcome,
): Overload | undefined {
  const { rules, reads, imbalance, starved, nowMs } = outcome;
  if (rules.mode !== 'active') return undefined;
  if (imbalance !== undefined) {
    const cause = `some of its tasks get no work, while another exceeds the target (${targetPhrase(imbalance.read)})`;
    return { reason: 'unbalanced', cause, atMs: nowMs };
  }
  const originOf = ({ isRouted }: Read) =>
    isOneClient && isRouted ? '; nearly all abandoned requests come from one client' : '';
  // A lack of room is the more direct obstacle, and has the same remedy.
  if (starved !== undefined && outcome.wanted.reason !== 'no-room') {
    const effect = starved.isMissed
      ? `it misses its target (${targetPhrase(starved)})`
      : 'its tasks cannot get more CPU time';
    const cause = `${effect}, the CPUs of its nodes are saturated, and no other node with idle CPU can take a task${originOf(starved)}`;
    return { reason: 'no-cpu', cause, atMs: nowMs };
  }
  const missed = reads.filter(({ isMissed }) => isMissed);
  for (const read of missed) {
    const found = obstacleOf(read, outcome);
    if (found === undefined) continue;
    const cause = `it misses its target (${targetPhrase(read)})${found.text}${originOf(read)}`;
    return { reason: found.reason, cause, atMs: nowMs };
  }
  if (known === undefined) return undefined;
  // The target is still missed during a probe, and unknown without measurements.
  const isProbing = missed.some(({ capacity }) => capacity?.bottleneck !== undefined);
  const isUnknown = outcome.input.replicas > 0 && reads.every(({ state }) => state !== 'ok');
  if (isProbing || isUnknown) return { ...known, atMs: nowMs };
  return Math.abs(nowMs - known.atMs) < END_AFTER_MS ? known : undefined;
}

function obstacleOf(
  { finding }: Read,
  { rules, limits, input, wanted, hold }: Outcome,
): Readonly<{ reason: OverloadReason; text: string }> | undefined {
  if (finding?.reason === 'bottleneck') {
    return { reason: 'no-help', text: `, and more tasks do not help: ${finding.observed}` };
  }
  if (wanted.reason === 'no-room') {
    return {
      reason: 'no-room',
      text: `, and no node has room for another task: ${input.room?.obstacle}`,
    };
  }
  if (input.tasks.some(({ phase }) => phase === 'unplaced')) {
    return { reason: 'no-room', text: ', and no node has room for another task' };
  }
  if (input.replicas >= limits.max) {
    const by = limits.schedule ? ` (schedule ${limits.schedule.cron})` : '';
    return { reason: 'at-max', text: ` at the maximum of ${tasks(limits.max)}${by}` };
  }
  if (hold === 'scaled-by-hand' && wanted.to > input.replicas) {
    return { reason: 'held', text: ', and a manual change holds the count for ten minutes' };
  }
  return rules.up.select === 'disabled'
    ? { reason: 'held', text: ', and scaling up is disabled' }
    : undefined;
}

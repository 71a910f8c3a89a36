// Applies trials to the metrics whose ratio to the target gives the count. A trial never adds a task here. It only
// limits the proportional count, if that count does not lower the metric.
import type {
  AutoscaleMetric,
  CapacityState,
  OperatingPoint,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import { sourceOf } from '../../../shared/model/autoscale/sources.ts';
import { quantity, tasks } from '../format.ts';
import { limitsAt } from '../limits.ts';
import type { Proposal } from '../ratio.ts';
import type { Question, Read } from '../types.ts';
import { FootprintObjective } from './footprint.ts';
import type { LoadObjective, Measurement } from './load-objective.ts';
import { advance } from './machine.ts';
import { bottleneckFinding, trialFinding } from './outcome.ts';
import { QueueObjective } from './queue.ts';
import { recallState } from './state.ts';

/**
 * Returns the kind of trial that a metric has. Requests, connections and network traffic are the work itself, so tasks
 * always share it. The meaning of a Prometheus query or a JSON value is unknown.
 */
export function trialKindOf(metric: AutoscaleMetric): 'footprint' | 'queue' | undefined {
  if (['cpu', 'memory', 'pids'].includes(metric.kind?.$case ?? '')) return 'footprint';
  return sourceOf(metric)?.isQueue ? 'queue' : undefined;
}

/** Advances the metric's trial, and limits the proposals of `read` accordingly. */
export function withTrial(read: Read, metric: AutoscaleMetric, question: Question): Read {
  const { rules, input, capacity, nowMs } = question;
  const { name, target, value } = read.reading;
  const isRising = read.isMissed || (read.fast?.replicas ?? 0) > input.replicas;
  if (!isRising && capacity === undefined) return read;
  const kind = trialKindOf(metric);
  if (kind === undefined || input.activity === undefined || input.replicas === 0) return read;
  const ready = input.tasks.filter(({ phase }) => phase === 'ready').length;
  const known = recallState(capacity, `${name} ${target}`, ready, nowMs);
  const maxReplicas = limitsAt(rules, nowMs).max;
  const fleet = { replicas: input.replicas, ready, maxReplicas, nowMs };
  if (value === undefined) return { ...read, capacity: ifNeeded(known) };

  const seen: Measurement = { ...fleet, rules, read, value, activity: input.activity };
  const objective: LoadObjective =
    kind === 'queue'
      ? new QueueObjective(metric, seen)
      : new FootprintObjective(metric.kind?.$case === 'cpu', seen);
  const state = advance(known, objective, fleet);
  const { trial, bottleneck } = state;
  const describe = (point: OperatingPoint) =>
    `${tasks(point.replicas)} (${name} at ${quantity(point.value ?? 0, read.unit)})`;
  if (trial !== undefined) {
    const limited = objective.waitsForTrial ? limitedTo(read, trial.replicas) : read;
    const isWaiting = limited.stable?.replicas !== read.stable?.replicas;
    const finding = isWaiting ? trialFinding(trial, input.replicas, describe) : undefined;
    return { ...limited, capacity: state, finding };
  }
  if (bottleneck === undefined) return read;
  const finding = bottleneckFinding(bottleneck, bottleneck.replicas, describe, objective.hint);
  // The fast window would prevent the scale-down to the limit.
  const limited = limitedTo({ ...read, fast: undefined }, bottleneck.replicas);
  return { ...limited, capacity: state, finding, isMissed: true };
}

function ifNeeded(state: CapacityState): CapacityState | undefined {
  return state.trial || state.bottleneck ? state : undefined;
}

function limitedTo(read: Read, max: number): Read {
  const limit = (proposal: Proposal | undefined) =>
    proposal && { ...proposal, replicas: Math.min(max, proposal.replicas) };
  const stable = limit(read.stable);
  const reading = { ...read.reading, proposal: stable?.replicas };
  return { ...read, reading, stable, fast: limit(read.fast) };
}

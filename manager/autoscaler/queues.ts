// Applies the facts about a queue other than its length, which are its limits and whether it exists.

import { nsToMs } from '../../shared/docker/units.ts';
import type {
  AutoscaleMetric,
  QueueSearchResult,
  ScaleMemory,
} from '../../shared/gen/shoal/v1/autoscale.ts';
import { type FilledAutoscaleSpec, metricName } from '../../shared/model/autoscale/autoscale.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { describeMissing } from '../model/services/scaling.ts';
import { hashOf } from './hash.ts';
import type { DecisionInput, MetricInput, Question, Windowed } from './types.ts';

type QueueMemory = Pick<ScaleMemory, 'queues'>;

/**
 * Returns the number of jobs to scale on. Jobs that a limit can hold back double the replica count at most, and only
 * after every worker has started and has a job.
 */
export function runnableJobs(
  { value, uncertain }: Extract<MetricInput, { kind: 'value' }>,
  perReplica: number,
  { rules, input: { tasks, replicas }, nowMs }: Omit<Question, 'capacity'>,
): Windowed {
  if (uncertain === undefined || value.stable === undefined) return value;
  const started = tasks.filter(
    ({ phase, readySinceMs }) =>
      phase === 'ready' && Math.abs(nowMs - readySinceMs) >= nsToMs(rules.warmupNs),
  );
  const areBusy = Math.min(started.length, uncertain.running ?? replicas) >= replicas;
  const tried = perReplica * Math.max(1, areBusy ? 2 * replicas : replicas);
  const jobs = Math.max(value.stable - uncertain.jobs, Math.min(value.stable, tried));
  return { stable: jobs, fast: jobs };
}

/**
 * Returns the part of the scaling history that lists the queues that have never been found. It is stored, because an idle
 * queue can leave no trace in its broker that a new leader could find.
 */
export function queueMemory(
  known: QueueMemory,
  rules: FilledAutoscaleSpec,
  input: DecisionInput,
): QueueMemory | undefined {
  const results = rules.metrics.flatMap((metric, index): QueueSearchResult | [] => {
    const given = input.metrics[index];
    const absent = given?.kind === 'value' ? given.absent : undefined;
    if (absent === undefined && known.queues === undefined) return [];
    const [name, basis] = [metricName(metric), basisOf(metric)];
    const before = known.queues?.results.find(
      (each) => each.metric === name && each.basis === basis,
    );
    if (absent === undefined) return before ?? [];
    const missing = absent.filter((each) => before?.missing.includes(each) ?? true);
    return { metric: name, basis, missing, isInconclusive: metric.kind?.$case === 'redisList' };
  });
  return results.length === 0 ? undefined : { queues: { results } };
}

export function haveQueuesChanged(stored: QueueMemory | undefined, now: QueueMemory): boolean {
  return !sameValue(stored?.queues, now.queues);
}

/** Returns the additions to a decision's message about jobs that do not count, and about queues that were not found. */
export function queueNotes(
  memory: QueueMemory | undefined,
  rules: FilledAutoscaleSpec,
  input: DecisionInput,
): string {
  let notes = '';
  for (const [index, metric] of rules.metrics.entries()) {
    const given = input.metrics[index];
    if (given?.kind !== 'value') continue;
    if (given.held !== undefined)
      notes += `; ${metricName(metric)} omits ${given.held} waiting ${given.held === 1 ? 'job' : 'jobs'}, because the queue is paused or has reached its limit`;
    else if (given.uncertain !== undefined)
      notes += `; ${metricName(metric)} has a limit, so workers are added only while all are busy`;
  }
  for (const result of memory?.queues?.results ?? [])
    if (result.missing.length > 0) notes += `; ${describeMissing(result)}`;
  return notes;
}

/** Returns a hash of the settings that select the queues. */
function basisOf({ kind }: AutoscaleMetric): number {
  const settings = Object.entries(kind?.value ?? {}).filter(
    ([key, value]) => !['target', 'auth', 'tls'].includes(key) && Boolean(value),
  );
  return hashOf(JSON.stringify(settings.sort()));
}

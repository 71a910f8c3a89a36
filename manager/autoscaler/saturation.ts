// The rules for a service whose nodes have no idle CPU. They never withhold a task, because one can still help.
import type { ScaleMemory } from '../../shared/gen/shoal/v1/autoscale.ts';
import type { FilledAutoscaleSpec } from '../../shared/model/autoscale/autoscale.ts';
import type { Limits } from './limits.ts';
import type { ReplicaTarget } from './target.ts';
import type { DecisionInput, Read } from './types.ts';

/** Tasks that use this share of their saturated nodes would use more if they could. */
const CAPPED_SHARE = 0.5;

/** Returns the metric that suffers from the saturation. A CPU metric can meet its target only because its tasks get no more time. */
export function starvedMetric(
  rules: FilledAutoscaleSpec,
  reads: readonly Read[],
  { saturation, metrics }: DecisionInput,
): Read | undefined {
  if (saturation === undefined) return undefined;
  const isCapped = (_: Read, index: number) => {
    const given = metrics[index];
    if (rules.metrics[index]?.kind?.$case !== 'cpu' || given?.kind !== 'tasks') return false;
    const cores = given.loads.reduce((sum, { stable = 0 }) => sum + stable, 0);
    return cores >= CAPPED_SHARE * saturation.cores && !isBelowTarget(reads[index]);
  };
  return reads.find(({ isMissed }) => isMissed) ?? reads.find(isCapped);
}

/** Reports whether fewer tasks would still meet the target. */
function isBelowTarget(read: Read | undefined): boolean {
  return read?.stable === undefined || read.stable.replicas < read.reading.counted;
}

/** Reports whether a node with idle CPU has become available to a service that lacked one. That is true for one decision. */
export function isRelieved({ overload }: ScaleMemory, { saturation }: DecisionInput): boolean {
  return overload?.reason === 'no-cpu' && saturation?.hasIdleNode === true;
}

/** Discards the verdicts that were reached without idle CPU, so that they do not keep tasks off the new node. */
export function afterRelief({ overload: _, ...memory }: ScaleMemory): ScaleMemory {
  const metrics = memory.capacity?.metrics.map(
    ({ trial: _trial, bottleneck: _bottleneck, ...state }) => state,
  );
  return { ...memory, ...(metrics && { capacity: { metrics } }) };
}

export function canGrow(rules: FilledAutoscaleSpec, { max }: Limits, replicas: number): boolean {
  return replicas < max && rules.up.select !== 'disabled';
}

/** Adds at least one task, because the metrics cannot show what it gains before it runs on the idle node. */
export function withTaskOnIdleNode(target: ReplicaTarget, replicas: number): ReplicaTarget {
  if (target.to > replicas) return target;
  const to = replicas + 1;
  const message = `the CPUs of the tasks' nodes are saturated, and another node has idle CPU: ${replicas} -> ${to}`;
  return { ...target, to, recommended: to, reason: 'idle-cpu', message };
}

/** Replaces an explanation that calls the count steady, although the tasks lack CPU time. */
export function withoutIdleNode(target: ReplicaTarget): ReplicaTarget {
  if (target.load === undefined || target.reason === 'evaluating') return target;
  const message = `kept at ${target.to}: the CPUs of the tasks' nodes are saturated, and no other node has idle CPU; ${target.load}`;
  return { ...target, reason: 'no-cpu', message };
}

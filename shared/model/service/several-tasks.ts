import type { ServiceSpec } from '../../gen/shoal/v1/objects.ts';
import { withAutoscaleDefaults } from '../autoscale/autoscale.ts';
import { effectiveAutoscale, followsLoad } from '../autoscale/labels.ts';
import { replicasOf } from './replicas.ts';

/** Reports whether a spec lets tasks of several numbered slots run at once, now or after a decision of the autoscaler. */
export function runsSeveralTasks(spec: ServiceSpec): boolean {
  return !spec.mode?.$case.startsWith('global') && maxTasksOf(spec) > 1;
}

/** Returns the maximum number of tasks that a spec lets run at once. A global mode has no limit. */
export function maxTasksOf(spec: ServiceSpec): number {
  if (spec.mode?.$case.startsWith('global')) return Number.POSITIVE_INFINITY;
  if (spec.mode?.$case === 'replicatedJob') {
    const { maxConcurrent = 1, totalCompletions = maxConcurrent } = spec.mode.value;
    return Math.min(maxConcurrent, totalCompletions);
  }
  const autoscale = followsLoad(spec) ? effectiveAutoscale(spec) : undefined;
  const limits = autoscale ? [withAutoscaleDefaults(autoscale), ...autoscale.schedules] : [];
  return Math.max(replicasOf(spec) ?? 1, ...limits.flatMap(({ min, max = 0 }) => [min, max]));
}

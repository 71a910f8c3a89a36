import type { ServiceSpec } from '../../gen/shoal/v1/objects.ts';
import { withAutoscaleDefaults } from '../autoscale/autoscale.ts';
import { effectiveAutoscale, followsLoad } from '../autoscale/labels.ts';
import { replicasOf } from './replicas.ts';

/** Reports whether a spec lets tasks of several numbered slots run at once, now or after a decision of the autoscaler. */
export function runsSeveralTasks(spec: ServiceSpec): boolean {
  if (spec.mode?.$case === 'replicatedJob') {
    const { maxConcurrent = 1, totalCompletions = maxConcurrent } = spec.mode.value;
    return Math.min(maxConcurrent, totalCompletions) > 1;
  }
  const autoscale = followsLoad(spec) ? effectiveAutoscale(spec) : undefined;
  const limits = autoscale ? [withAutoscaleDefaults(autoscale), ...autoscale.schedules] : [];
  return (replicasOf(spec) ?? 0) > 1 || limits.some(({ min, max = 0 }) => Math.max(min, max) > 1);
}

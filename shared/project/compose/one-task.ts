import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { sharesOneCopy } from '../../model/volume/copies.ts';

/** Reports whether a service never has more than one task. */
export function hasOneTask({ Mode, Labels }: ServiceSpecJson): boolean {
  if (Mode?.Global || Mode?.GlobalJob) return false;
  if (hasAutoscaleLabels(Labels ?? {})) return false;
  return (Mode?.Replicated?.Replicas ?? Mode?.ReplicatedJob?.TotalCompletions ?? 1) <= 1;
}

/** Reports whether all tasks of a service use the volumes of one node. */
export function hasOneNode(spec: ServiceSpecJson): boolean {
  const isGlobal = spec.Mode?.Global !== undefined || spec.Mode?.GlobalJob !== undefined;
  return hasOneTask(spec) || (!isGlobal && sharesOneCopy(spec.Labels));
}

export function hasAutoscaleLabels(labels: Readonly<Record<string, string>>): boolean {
  return Object.keys(labels).some((key) => /^(swarm\.)?autoscale/.test(key));
}

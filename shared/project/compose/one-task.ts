import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';

/** Reports whether a service never has more than one task. */
export function hasOneTask({ Mode, Labels }: ServiceSpecJson): boolean {
  if (Mode?.Global || Mode?.GlobalJob) return false;
  if (hasAutoscaleLabels(Labels ?? {})) return false;
  return (Mode?.Replicated?.Replicas ?? Mode?.ReplicatedJob?.TotalCompletions ?? 1) <= 1;
}

export function hasAutoscaleLabels(labels: Readonly<Record<string, string>>): boolean {
  return Object.keys(labels).some((key) => /^(swarm\.)?autoscale/.test(key));
}

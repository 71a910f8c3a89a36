import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';

/** Reports whether a service never has more than one task. */
export function hasOneTask({ Mode, Labels }: ServiceSpecJson): boolean {
  if (Mode?.Global || Mode?.GlobalJob) return false;
  if (Object.keys(Labels ?? {}).some((key) => /^(swarm\.)?autoscale/.test(key))) return false;
  return (Mode?.Replicated?.Replicas ?? Mode?.ReplicatedJob?.TotalCompletions ?? 1) <= 1;
}

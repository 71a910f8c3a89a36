import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { STACK_MEANING_LABEL } from '../../labels/names.ts';
import { defaultsToOneCopy, sharesOneCopy } from '../../model/volume/copies.ts';

/** Reports whether a service never has more than one task. */
export function hasOneTask({ Mode, Labels }: ServiceSpecJson): boolean {
  if (Mode?.Global || Mode?.GlobalJob) return false;
  if (hasAutoscaleLabels(Labels ?? {})) return false;
  return (Mode?.Replicated?.Replicas ?? Mode?.ReplicatedJob?.TotalCompletions ?? 1) <= 1;
}

/** Reports whether all tasks of a service run on one node, whatever they mount. */
export function hasOneNode(spec: ServiceSpecJson): boolean {
  return hasOneTask(spec) || (!isGlobal(spec) && sharesOneCopy(spec.Labels));
}

/** Reports whether all tasks of a service use the data of one node, once Shoal has deployed the service. */
export function canRunOnOneNode(spec: ServiceSpecJson): boolean {
  const labels = { ...spec.Labels, [STACK_MEANING_LABEL]: 'compose' };
  const limit = spec.TaskTemplate.Placement?.MaxReplicas;
  return hasOneNode(spec) || (!isGlobal(spec) && defaultsToOneCopy(labels, limit));
}

function isGlobal({ Mode }: ServiceSpecJson): boolean {
  return Mode?.Global !== undefined || Mode?.GlobalJob !== undefined;
}

export function hasAutoscaleLabels(labels: Readonly<Record<string, string>>): boolean {
  return Object.keys(labels).some((key) => /^(swarm\.)?autoscale/.test(key));
}

import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { hasAutoscaleLabels } from '../compose/one-task.ts';
import type { Stack } from '../compose/stack.ts';

const isAutoscaled = (spec: ServiceSpecJson) =>
  'Autoscale' in spec || hasAutoscaleLabels(spec.Labels ?? {});

const countOf = ({ Mode }: ServiceSpecJson) =>
  Mode.Replicated?.Replicas ?? Mode.ReplicatedJob?.TotalCompletions;

/** Gives each service for which the file specifies no replica count the count that it has in `live`. */
export function withLiveCounts(
  stack: Stack,
  live: readonly ServiceSpecJson[],
): Readonly<{ stack: Stack; notes: readonly string[] }> {
  const notes: string[] = [];
  const services = stack.services.map((spec) => {
    const current = live.find(({ Name }) => Name === spec.Name);
    if (current === undefined || !stack.uncounted.has(spec.Name)) return spec;
    const result = { ...spec, Mode: keptMode(spec, current) };
    if (countOf(result) === 0 && !isAutoscaled(current) && !isAutoscaled(spec)) {
      notes.push(
        `${spec.Name} stays at 0 replicas, because the file sets no number. To start it, run "shoal service scale ${spec.Name}=1"`,
      );
    }
    return result;
  });
  return { stack: { ...stack, services }, notes };
}

function keptMode(wanted: ServiceSpecJson, live: ServiceSpecJson): ServiceSpecJson['Mode'] {
  const count = countOf(live);
  if (count === undefined) return wanted.Mode;
  if (wanted.Mode.ReplicatedJob && live.Mode.ReplicatedJob)
    return { ReplicatedJob: { MaxConcurrent: count, TotalCompletions: count } };
  // Without its autoscaler, nothing would wake an idle service.
  const isStranded =
    count === 0 &&
    hasAutoscaleLabels(live.Labels ?? {}) &&
    !hasAutoscaleLabels(wanted.Labels ?? {});
  return wanted.Mode.Replicated && live.Mode.Replicated && !isStranded ? live.Mode : wanted.Mode;
}

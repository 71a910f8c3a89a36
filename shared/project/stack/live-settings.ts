import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { Stack } from '../compose/stack.ts';
import { updatingVolumePolicy, withVolumePolicy } from '../plan/volume-policy.ts';

/** Adds the settings that a file leaves to the cluster. `specs` are the deployed services. */
export function withLiveSettings(
  stack: Stack,
  specs: readonly ServiceSpecJson[],
  features: ReadonlySet<string>,
): Stack {
  return withVolumePolicies(withLiveCounts(stack, specs), specs, features);
}

/** Keeps the current replica count of each autoscaled service for which the file specifies no count. */
function withLiveCounts(after: Stack, specs: readonly ServiceSpecJson[]): Stack {
  const scaled = new Map(specs.filter(isScaled).map(({ Name, Mode }) => [Name, Mode]));
  const services = after.services.map((spec) => {
    const Mode = after.uncounted.has(spec.Name) ? scaled.get(spec.Name) : undefined;
    return Mode?.Replicated && spec.Mode?.Replicated ? { ...spec, Mode } : spec;
  });
  return { ...after, services };
}

/** Gives new services the default volume policy, and lets existing services keep theirs. */
function withVolumePolicies(
  after: Stack,
  specs: readonly ServiceSpecJson[],
  features: ReadonlySet<string>,
): Stack {
  const services = after.services.map((spec) => {
    const live = specs.find(({ Name }) => Name === spec.Name);
    return live ? updatingVolumePolicy(spec, live, features) : withVolumePolicy(spec, features);
  });
  return { ...after, services };
}

const isScaled = (spec: ServiceSpecJson) =>
  'Autoscale' in spec ||
  Object.keys(spec.Labels ?? {}).some((key) => /^(swarm\.)?autoscale/.test(key));

import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { Stack } from '../compose/stack.ts';
import { updatingVolumePolicy, withVolumePolicy } from '../steps/volume-policy.ts';

/** Gives new services the default volume policy, and lets existing services keep theirs. `specs` are the deployed services. */
export function withLiveSettings(after: Stack, specs: readonly ServiceSpecJson[]): Stack {
  const services = after.services.map((spec) => {
    const live = specs.find(({ Name }) => Name === spec.Name);
    return live === undefined ? withVolumePolicy(spec) : updatingVolumePolicy(spec, live);
  });
  return { ...after, services };
}

import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { PLACE_VOLUME_LABEL } from '../../labels/names.ts';
import type { Stack } from '../compose/stack.ts';

/** Lets existing services keep the label that 0.7.0 added for the default volume policy, so that its absence from a file is no change. */
export function withLiveSettings(after: Stack, live: readonly ServiceSpecJson[]): Stack {
  const services = after.services.map((spec) => {
    const policy = live.find(({ Name }) => Name === spec.Name)?.Labels?.[PLACE_VOLUME_LABEL];
    if (policy !== 'follow') return spec;
    return { ...spec, Labels: { [PLACE_VOLUME_LABEL]: policy, ...spec.Labels } };
  });
  return { ...after, services };
}

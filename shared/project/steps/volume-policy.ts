import type { MountJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { IMAGE_VOLUME_LABEL, PLACE_VOLUME_LABEL } from '../../labels/names.ts';
import { hasComposeLifecycle } from '../../model/service/lifecycle.ts';

/**
 * Returns the spec of a new service with the policy `follow`, if it mounts a named local volume and sets no policy. The
 * volume of an image does not count, because the user has not asked for it.
 */
export function withVolumePolicy(spec: ServiceSpecJson): ServiceSpecJson {
  const { Labels = {}, Mode, TaskTemplate } = spec;
  const isGlobal = Mode?.Global !== undefined || Mode?.GlobalJob !== undefined;
  const hasData = TaskTemplate.ContainerSpec?.Mounts?.some(isLocalVolume) ?? false;
  if (PLACE_VOLUME_LABEL in Labels || isGlobal || !hasData) return spec;
  return { ...spec, Labels: { ...Labels, [PLACE_VOLUME_LABEL]: 'follow' } };
}

/**
 * Returns the wanted spec of an existing service with its current `follow` policy, unless it sets a policy itself. That
 * policy usually comes from `withVolumePolicy`, so its absence from the Compose file does not mean that it was removed.
 */
export function keepingVolumePolicy(
  wanted: ServiceSpecJson,
  live: ServiceSpecJson,
): ServiceSpecJson {
  if (live.Labels?.[PLACE_VOLUME_LABEL] !== 'follow') return wanted;
  return { ...wanted, Labels: { [PLACE_VOLUME_LABEL]: 'follow', ...wanted.Labels } };
}

/** Returns the wanted spec of an existing stack service. Its first local volume gives it the policy of a new service. */
export function updatingVolumePolicy(
  wanted: ServiceSpecJson,
  live: ServiceSpecJson,
): ServiceSpecJson {
  const kept = keepingVolumePolicy(wanted, live);
  const hadData = live.TaskTemplate.ContainerSpec?.Mounts?.some(isLocalVolume) ?? false;
  return hadData || !hasComposeLifecycle(live.Labels) ? kept : withVolumePolicy(kept);
}

function isLocalVolume({ Type = 'volume', Source, VolumeOptions }: MountJson): boolean {
  const { Name, Options } = VolumeOptions?.DriverConfig ?? {};
  const isPlain = (!Name || Name === 'local') && Object.keys(Options ?? {}).length === 0;
  const isOfImage = VolumeOptions?.Labels?.[IMAGE_VOLUME_LABEL] !== undefined;
  return Type === 'volume' && Boolean(Source) && isPlain && !isOfImage;
}

import type { Service, TaskSpec } from '../../shared/gen/shoal/v1/objects.ts';
import { clusterMounts } from '../../shared/model/volume/cluster-mounts.ts';
import { hasLocalVolume } from './local-volume.ts';
import { placementGroupOf } from './locations/slot-volumes.ts';
import { placementOf } from './placement-labels.ts';

/**
 * Reports whether a task keeps data on its node, in a local volume, a writable bind or through its placement group.
 * A socket such as Docker's is not data, and neither is a volume that the service declares to be a cache.
 */
export function hasDataOnNode(service: Service, spec: TaskSpec | undefined): boolean {
  const isCache = () => placementOf(service.spec?.labels ?? {})?.volume === 'ignore';
  return (
    (hasLocalVolume(spec) && !isCache()) ||
    placementGroupOf(service) !== undefined ||
    (spec?.container?.mounts ?? []).some(
      ({ type, readOnly, source }) => type === 'bind' && !readOnly && !source.endsWith('.sock'),
    )
  );
}

/** Reports whether a task keeps data on its node or in a cluster volume. */
export function hasData(service: Service, spec: TaskSpec | undefined): boolean {
  return hasDataOnNode(service, spec) || clusterMounts(spec).length > 0;
}

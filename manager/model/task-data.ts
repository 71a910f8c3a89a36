import type { Service, TaskSpec } from '../../shared/gen/shoal/v1/objects.ts';
import { isDataPath } from '../../shared/model/volume/bind-paths.ts';
import { clusterMounts } from '../../shared/model/volume/cluster-mounts.ts';
import { hasLocalVolume } from './local-volume.ts';
import { placementGroupOf } from './locations/slot-volumes.ts';
import { placementOf } from './placement-labels.ts';

/**
 * Reports whether a task keeps data on its node, in a local volume, a writable bind or through its placement group.
 * A volume that the service declares to be a cache is not data.
 */
export function hasDataOnNode(service: Service, spec: TaskSpec | undefined): boolean {
  const isCache = () => placementOf(service.spec?.labels ?? {})?.volume === 'ignore';
  return (
    (hasLocalVolume(spec) && !isCache()) ||
    placementGroupOf(service) !== undefined ||
    (spec?.container?.mounts ?? []).some(
      ({ type, readOnly, source }) => type === 'bind' && !readOnly && isDataPath(source),
    )
  );
}

/** Reports whether a task keeps data on its node or in a cluster volume. */
export function hasData(service: Service, spec: TaskSpec | undefined): boolean {
  return hasDataOnNode(service, spec) || clusterMounts(spec).length > 0;
}

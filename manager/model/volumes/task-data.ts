import type { Node, Service, Task, TaskSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { hasCacheVolumes, isDataMount, storageOf } from '../../../shared/model/volume/classify.ts';
import { clusterMounts } from '../../../shared/model/volume/cluster-mounts.ts';
import { expandedName } from '../../../shared/model/volume/expanded-name.ts';
import { isOnFileServer } from '../../../shared/model/volume/file-servers.ts';
import { unwrittenOn } from '../../../shared/model/volume/unwritten.ts';
import { availabilityGroupOf } from '../services/availability-group.ts';
import { placementOf } from '../services/placement-labels.ts';
import { hasLocalVolume } from './local-volume.ts';
import { placementGroupOf } from './locations/slot-volumes.ts';

/**
 * Reports whether a task keeps data on its node, in a local volume, a writable bind or through its placement group.
 * A volume that the service declares to be a cache is not data.
 */
export function hasDataOnNode(service: Service, spec: TaskSpec | undefined): boolean {
  return (
    (hasLocalVolume(spec) && !hasCacheVolumes(service.spec?.labels)) ||
    placementGroupOf(service) !== undefined ||
    hasDataBind(spec)
  );
}

/** Reports whether a task has a writable bind of a host path that can hold data. */
export function hasDataBind(spec: TaskSpec | undefined): boolean {
  return (spec?.container?.mounts ?? []).some(
    (mount) => mount.type === 'bind' && isDataMount(mount),
  );
}

/**
 * Like `hasDataOnNode`, but a host path on a file server does not count as data, and neither does a volume that the task's node has
 * reported as unwritten. That report counts only for a service with the Compose life cycle, and does not override the policy `require`.
 */
export function hasWrittenData(service: Service, task: Task, node: Node | undefined): boolean {
  const { spec, slot, localVolumes } = task;
  const { labels = {} } = service.spec ?? {};
  const usesReport = hasComposeLifecycle(labels) && placementOf(labels)?.volume !== 'require';
  if (spec?.container === undefined) return hasDataOnNode(service, spec);
  const mounts = spec.container.mounts.filter((mount) => {
    const { type, source } = mount;
    const storage = storageOf(mount);
    if (storage.kind === 'path') return !isOnFileServer(node, storage.name);
    if (!usesReport) return true;
    const name = (type === 'volume' && expandedName(service, source, slot)) || '';
    const copyId = localVolumes?.uses.find((use) => use.name === name)?.copyId;
    return unwrittenOn(node, name, copyId) === undefined;
  });
  return hasDataOnNode(service, { ...spec, container: { ...spec.container, mounts } });
}

/** Reports whether a task keeps data on its node or in a cluster volume. */
export function hasData(service: Service, spec: TaskSpec | undefined): boolean {
  return hasDataOnNode(service, spec) || clusterMounts(spec).length > 0;
}

/** Reports whether updates and drains respect a task's availability, because it has data or is in an availability group. */
export function isStateful(service: Service, spec: TaskSpec | undefined): boolean {
  return hasData(service, spec) || availabilityGroupOf(service) !== undefined;
}

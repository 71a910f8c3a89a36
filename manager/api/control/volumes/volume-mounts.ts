// Decides whether a service's `volume` mount uses a local or a cluster volume. A node creates a missing local volume, so
// an ambiguous name is rejected here instead of giving a task an empty directory.

import type { Mount, Service, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  isAutoReplicated,
  replicatedNameOf,
} from '../../../../shared/model/volume/auto-replication.ts';
import {
  clusterMounts,
  isClusterMount,
  REPLICATED_DRIVER,
} from '../../../../shared/model/volume/cluster-mounts.ts';
import { isAnonymousVolumeName } from '../../../../shared/model/volume/derived-volumes.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { replicatedMount } from '../../../model/volumes/converted-mounts.ts';
import { hasOneSlot } from '../../../model/volumes/locations/slot-volumes.ts';
import type { ReadView } from '../../../store/types.ts';
import { isTemplate } from '../validation/mounts.ts';

const SERVICE_NAME = /\{\{\s*\.Service\.Name\s*\}\}/g;
const TASK_SLOT = /\{\{\s*\.Task\.Slot\s*\}\}/;

/** Returns the spec with the driver set on each `volume` mount that names a replicated volume. */
export function resolveVolumeMounts(
  view: ReadView,
  spec: ServiceSpec,
  stored: Service | undefined,
): ServiceSpec {
  const { task } = spec;
  if (!task?.container?.mounts.length) return spec;
  const mounted = new Set(clusterMounts(stored?.spec?.task).map(({ source }) => source));
  const mounts = task.container.mounts.map((mount) => {
    const named = withReplicatedName(view, spec, mount);
    checkTemplate(view, spec, named);
    return resolveMount(view, named, mounted.has(named.source));
  });
  return { ...spec, task: { ...task, container: { ...task.container, mounts } } };
}

/** Rejects a rollback to a local volume whose name now belongs to a cluster volume. */
export function checkRollbackMounts(previous: ServiceSpec, resolved: ServiceSpec): void {
  const before = new Set(clusterMounts(previous.task).map(({ target }) => target));
  const changed = clusterMounts(resolved.task).find(({ target }) => !before.has(target));
  if (changed === undefined) return;
  throw precondition(
    `cannot roll back: the previous spec mounts the local volume ${changed.source}, and a cluster volume now has that name`,
  );
}

/** Returns the names of the services that mount a volume with this name that is not a cluster volume. */
export function servicesWithLocalVolume(view: ReadView, name: string): string[] {
  const names: string[] = [];
  for (const { spec } of view.all('service')) {
    const mounts = spec?.task?.container?.mounts ?? [];
    if (spec && mounts.some((mount) => isLocal(mount) && expandsTo(mount.source, spec, name))) {
      names.push(spec.name);
    }
  }
  return names.sort();
}

/** `wasClusterMount` keeps a service manageable after its volume was removed by force. Its tasks stay pending. */
function resolveMount(view: ReadView, mount: Mount, wasClusterMount: boolean): Mount {
  const { type, source, target } = mount;
  if (type !== 'volume' && type !== 'cluster') return mount;
  const volume = view.byName('volume', source);
  if (volume?.pendingDelete && !wasClusterMount) {
    throw precondition(`mount ${target}: cluster volume ${source} is being removed`);
  }
  if (volume?.spec?.access?.sharing === 'readonly' && !mount.readOnly) {
    throw invalid(
      `mount ${target}: volume ${source} has the sharing mode readonly: add "readonly" to the mount`,
    );
  }
  if (type === 'cluster') return mount;
  const driver = mount.volume?.driver ?? '';
  if (volume === undefined) {
    if (driver === REPLICATED_DRIVER && !wasClusterMount) {
      throw precondition(
        `mount ${target}: replicated volume ${source} does not exist: create it with "shoal volume create --driver replicated --opt size=SIZE ${source}", or use "shoal stack deploy"`,
      );
    }
    if (driver !== '' || !wasClusterMount) return mount;
  } else if (volume.spec?.driver !== REPLICATED_DRIVER) {
    throw precondition(
      `mount ${target}: ${source} is a cluster volume of the CSI driver ${volume.spec?.driver}: mount it with type=cluster`,
    );
  }
  if (driver === REPLICATED_DRIVER) return mount;
  if (driver !== '' || Object.keys(mount.volume?.driverOptions ?? {}).length > 0) {
    throw precondition(
      `mount ${target}: ${source} is a replicated volume: remove the mount's volume driver and options, or use another name`,
    );
  }
  return replicatedMount(mount);
}

/** Each replica has its own anonymous volumes and volumes of its image, and only those of the first can be replicated. */
function withReplicatedName(view: ReadView, spec: ServiceSpec, mount: Mount): Mount {
  if (mount.type !== 'volume' || !isAnonymousVolumeName(mount.source)) return mount;
  const source = replicatedNameOf(mount.source);
  if (!isAutoReplicated(view.byName('volume', source)?.spec?.labels)) return mount;
  if (hasOneSlot(spec)) return { ...mount, source };
  throw precondition(
    `service ${spec.name} can have only one replica, because its own volume at ${mount.target} is replicated: first deploy it with the mount "{type: volume, target: ${mount.target}, x-replicate: false}", or mount a named volume that the replicas can share`,
  );
}

function checkTemplate(view: ReadView, spec: ServiceSpec, mount: Mount): void {
  if (!isLocal(mount) || !isTemplate(mount.source)) return;
  for (const volume of view.all('volume')) {
    const name = volume.spec?.name ?? '';
    if (!expandsTo(mount.source, spec, name)) continue;
    throw invalid(
      `mount ${mount.target}: the template would create a local volume with the name of the cluster volume ${name}: to give each task a cluster volume, use type=cluster,src=group:NAME`,
    );
  }
}

function isLocal(mount: Mount): boolean {
  return mount.type === 'volume' && !isClusterMount(mount);
}

/** Reports whether a source is `name` for some task. Of the template fields, only the service name and slot are considered. */
function expandsTo(source: string, service: ServiceSpec, name: string): boolean {
  if (!isTemplate(source)) return source === name;
  const parts = source.replace(SERVICE_NAME, () => service.name).split(TASK_SLOT);
  const [digits = ''] = /^\d{0,9}/.exec(name.slice(parts[0]?.length)) ?? [];
  if (parts.length === 1) return parts[0] === name;
  return [...digits].some((_, last) => parts.join(digits.slice(0, last + 1)) === name);
}

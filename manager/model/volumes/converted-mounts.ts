// Changes the mounts of a volume between their local and their replicated form.
import {
  type Mount,
  type ServiceSpec,
  type TaskSpec,
  VolumeOptions,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { localSourceOf, replicatedNameOf } from '../../../shared/model/volume/auto-replication.ts';
import { isClusterMount, REPLICATED_DRIVER } from '../../../shared/model/volume/cluster-mounts.ts';

/** The volumes that are converted, by name, with the kind that each one becomes. */
export type Conversions = ReadonlyMap<string, 'replicated' | 'local'>;

export function replicatedMount(mount: Mount): Mount {
  const volume = VolumeOptions.fromPartial({ ...mount.volume, driver: REPLICATED_DRIVER });
  return { ...mount, source: replicatedNameOf(mount.source), volume };
}

/** Returns `task` itself if it mounts none of the volumes. */
export function convertedTask<T extends TaskSpec | undefined>(
  task: T,
  conversions: Conversions,
): T {
  const before = task?.container?.mounts ?? [];
  const mounts = before.map((mount) => convertedMount(mount, conversions));
  if (mounts.every((mount, at) => mount === before[at])) return task;
  return { ...task, container: { ...task?.container, mounts } } as T;
}

/** Returns `spec` itself if it mounts none of the volumes. */
export function convertedSpec<T extends ServiceSpec | undefined>(
  spec: T,
  conversions: Conversions,
): T {
  const task = convertedTask(spec?.task, conversions);
  return task === spec?.task ? spec : ({ ...spec, task } as T);
}

function convertedMount(mount: Mount, conversions: Conversions): Mount {
  if (mount.type !== 'volume' && mount.type !== 'cluster') return mount;
  const kind = conversions.get(replicatedNameOf(mount.source));
  if (kind === undefined || isClusterMount(mount) === (kind === 'replicated')) return mount;
  if (kind === 'replicated') return replicatedMount(mount);
  const volume = VolumeOptions.fromPartial({ ...mount.volume, driver: '' });
  return { ...mount, type: 'volume', source: localSourceOf(mount.source), volume };
}

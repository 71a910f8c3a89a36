import type { TaskSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { isRemoteFileSystem } from '../../../shared/model/volume/classify.ts';

/** Reports whether a task mounts a named volume whose data exists on only one host. */
export function hasLocalVolume(spec: TaskSpec | undefined): boolean {
  return localVolumes(spec).length > 0;
}

/** Returns the task's named volumes whose data exists on only one host. */
export function localVolumes(spec: TaskSpec | undefined): string[] {
  const local = (spec?.container?.mounts ?? []).filter(({ type, source, volume }) => {
    if (type !== 'volume' || source === '') return false;
    const isLocal = ['', 'local'].includes(volume?.driver ?? '');
    return isLocal && !isRemoteFileSystem(volume?.driverOptions.type ?? '');
  });
  return [...new Set(local.map(({ source }) => source))];
}

import type { TaskSpec } from '../../../shared/gen/shoal/v1/objects.ts';

/** Network file systems, whose content is the same on every host. */
const REMOTE = /^(nfs|cifs|smb|ceph|glusterfs)/;

/** Reports whether a task mounts a named volume whose data exists on only one host. */
export function hasLocalVolume(spec: TaskSpec | undefined): boolean {
  return localVolumes(spec).length > 0;
}

/** Returns the task's named volumes whose data exists on only one host. */
export function localVolumes(spec: TaskSpec | undefined): string[] {
  const local = (spec?.container?.mounts ?? []).filter(({ type, source, volume }) => {
    if (type !== 'volume' || source === '') return false;
    const isLocal = ['', 'local'].includes(volume?.driver ?? '');
    return isLocal && !REMOTE.test(volume?.driverOptions.type ?? '');
  });
  return [...new Set(local.map(({ source }) => source))];
}

// The names of the volumes and host paths that a task mounts.
import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { REPLICATED_DRIVER } from '../../../../shared/model/volume/cluster-mounts.ts';

/** Returns the sources of a task's writable mounts of one type. */
export function sourcesOf(task: Task, type: string): string[] {
  return (task.spec?.container?.mounts ?? [])
    .filter(
      (mount) =>
        mount.type === type && !mount.readOnly && mount.volume?.driver !== REPLICATED_DRIVER,
    )
    .map(({ source }) => expanded(source, task));
}

/** Returns the names of the volumes and host paths that a task mounts. A volume that binds a host path counts as that path. */
export function storageNames(task: Task): string[] {
  return (task.spec?.container?.mounts ?? []).map(
    ({ source, volume }) => volume?.driverOptions.device ?? expanded(source, task),
  );
}

/** Expands the templates of a source. A job counts its slots from 0, and the slot of a global task is its node. */
export function expanded(source: string, { slot, nodeId, jobIteration }: Task): string {
  if (!source.includes('{{')) return source;
  const index = slot === 0 ? nodeId : slot - Number(jobIteration !== undefined);
  return source.replace('{{.Task.Slot}}', String(index)).replace('{{.Node.ID}}', nodeId);
}

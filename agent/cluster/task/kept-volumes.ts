// Selects the anonymous volumes of a task that stay with its slot once they hold data.
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { databaseOf } from '../../../shared/model/service/database-of.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { normalizedPath } from '../../../shared/model/volume/bind-paths.ts';
import { hasCacheVolumes, isScratchTarget } from '../../../shared/model/volume/classify.ts';
import { isGeneratedName, nameInSlot } from '../../../shared/model/volume/derived-volumes.ts';
import { keptMountOf } from '../../../shared/model/volume/kept-mounts.ts';
import type { ContainerConfig } from '../../containers/runtime/types.ts';
import type { SlotVolume } from '../../containers/volume/types.ts';

/** Returns the volumes of a container that can be kept. Only the slots of a replicated service outlive their tasks. */
export function keepableVolumes(task: Task, config: ContainerConfig): SlotVolume[] {
  const { slot, jobIteration, serviceLabels, spec } = task;
  if (slot === 0 || jobIteration !== undefined || isPreStart(task)) return [];
  if (spec?.container === undefined || hasCacheVolumes(serviceLabels)) return [];
  const { image, command, args, mounts: listed } = spec.container;
  // A kept mount has one path for all slots.
  if (listed.some(({ source, target }) => source === '' && target.includes('{{'))) return [];
  const database = databaseOf({ image, command, args, mounts: config.mounts });
  return config.mounts.flatMap((mount): SlotVolume[] => {
    if (mount.type !== 'volume' || mount.readOnly || !isGeneratedName(mount.name)) return [];
    const target = normalizedPath(mount.target);
    if (target.includes('{{') || isScratchTarget(target, database !== undefined)) return [];
    const own = listed.find((one) => normalizedPath(one.target) === target);
    if (own !== undefined && own.source !== '') return [];
    const isOfImage = own === undefined;
    const { source, volume } = keptMountOf(task, target, isOfImage);
    return [
      {
        name: nameInSlot(source, slot),
        labels: volume?.labels ?? {},
        origin: { formerName: mount.name, taskId: task.id, target, isOfImage },
      },
    ];
  });
}

// A slot keeps its volume of a group between two of its tasks, because another volume would not have its data.

import { type Mount, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { slotName } from '../../../shared/model/service/task-name.ts';
import { newestFirst } from '../../../shared/model/service/task-order.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { clusterMounts, sourceOfGroup } from '../../../shared/model/volume/cluster-mounts.ts';
import type { StorageView } from '../../model/volumes/claims.ts';

export type Reservation = Readonly<{ task: Task; mount: Mount }>;

/** Returns the volume that the task has at the mount's target, or that its slot last had there. */
export function ownVolumeId({ volumes }: Task, { target }: Mount): string | undefined {
  const { previous = [], attachments = [] } = volumes ?? {};
  return [...attachments, ...previous].find((one) => one.target === target)?.volumeId;
}

/** Returns the reservations of all services that mount the group, by volume id. */
export function reservationsOf(view: StorageView, group: string): Map<string, Reservation[]> {
  const source = sourceOfGroup(group);
  const reservations = view.byKey('service', 'volume', source).flatMap(({ id }) =>
    continuing([...view.tasksOfService(id)]).flatMap((task) =>
      clusterMounts(task.spec)
        .filter((mount) => mount.source === source)
        .map((mount) => ({ task, mount })),
    ),
  );
  return Map.groupBy(reservations, ({ task, mount }) => ownVolumeId(task, mount) ?? '');
}

/** Returns the tasks that run, will run or will be replaced. A preempted task is replaced in a later transaction. */
function continuing(tasks: readonly Task[]): Task[] {
  return [...Map.groupBy(tasks, slotName).values()].flatMap((slot) => {
    const wanted = slot.filter(({ desiredState }) => isWanted(desiredState));
    if (wanted.length > 0) return wanted.filter((task) => !isFinishedJob(task));
    const newest = slot.reduce((a, b) => (newestFirst(a, b) > 0 ? b : a));
    const isPreempted =
      newest.stopReason !== undefined && newest.desiredState === TaskState.SHUTDOWN;
    return isPreempted && newest.spec?.restart?.condition !== 'none' ? [newest] : [];
  });
}

function isFinishedJob({ jobIteration, status }: Task): boolean {
  return jobIteration !== undefined && status?.state === TaskState.COMPLETE;
}

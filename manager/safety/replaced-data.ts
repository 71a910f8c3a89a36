// Keeps tasks away from volumes whose content is being replaced, so that none sees a mixture or writes to the old content.

import type { Task, VolumeReplacement } from '../../shared/gen/shoal/v1/objects.ts';
import { isReadyTask } from '../../shared/model/replica/replica.ts';
import { isPreStart } from '../../shared/model/service/pre-start.ts';
import { isOnNode } from '../../shared/model/service/task-state.ts';
import { isAutoReplicated, replicatedNameOf } from '../../shared/model/volume/auto-replication.ts';
import { clusterMounts } from '../../shared/model/volume/cluster-mounts.ts';
import { other, type Reason } from '../../shared/reasons/codes.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { availabilityGroupOf, otherMembersOf } from '../model/services/availability-group.ts';
import { replicaTasks } from '../model/services/replica-tasks.ts';
import { StoredTask } from '../model/services/replicas.ts';
import { localVolumes } from '../model/volumes/local-volume.ts';
import { openReplacements } from '../model/volumes/replacements.ts';
import { volumesOfSource } from '../model/volumes/volumes.ts';
import type { ReadView } from '../store/types.ts';
import { permissionFor } from './write-gate.ts';
import { volumesOfTask } from './written-data.ts';

/** Returns why a task must not run or be scheduled. */
export function replacementHoldOf(view: ReadView, task: Task): Reason | undefined {
  for (const { phase, volumes, problem } of openReplacements(view)) {
    const stage = phase === 'filling' ? 'preparing' : 'switching';
    if (permissionFor('transfer', { phase: stage, mountsNewContent: false })) continue;
    const volume = volumes.find((one) => mounts(view, task, one.volume))?.volume;
    if (volume !== undefined)
      return { code: 'held-for-replacement', volume, ...(problem && { problem }) };
  }
  const converted = localVolumes(task.spec)
    .map(replicatedNameOf)
    .find((name) => isAutoReplicated(view.byName('volume', name)?.spec?.labels));
  return permissionFor('transfer', { phase: 'done', mountsNewContent: converted === undefined })
    ? undefined
    : other(`volume ${converted} has become replicated since this task was created`);
}

function mounts(view: ReadView, task: Task, name: string): boolean {
  if (volumesOfTask(task).includes(name)) return true;
  return clusterMounts(task.spec).some(({ source }) =>
    volumesOfSource(view, source).some(({ spec }) => spec?.name === name),
  );
}

/** Returns the tasks that can use the old content. Those of a lost node that only had the volume before do not count. */
export function usersOfReplaced(view: ReadView, { volumes }: Pick<VolumeReplacement, 'volumes'>) {
  const tasks = volumes.flatMap(({ volume, nodeId, locationId }) => {
    const claims = view.byKey('claim', 'volume', view.byName('volume', volume)?.id ?? '');
    const others = [view.get('location', locationId), ...claims]
      .map((one) => one?.nodeId ?? '')
      .filter((id) => !isDown(view.get('node', id)));
    const own = claims.length === 0 ? [nodeId] : [];
    return [...own, ...others]
      .flatMap((id) => [...view.tasksOfNode(id)])
      .filter((task) => isOnNode(task) && mounts(view, task, volume));
  });
  return [...new Set(tasks)];
}

/**
 * Reports whether a replacement needs the permit of an availability group to stop a task. An operator who replaces the
 * data of all ready members has asked for the group to stop. A conversion keeps the data, so it has no such reason.
 */
export function needsGroupPermit(
  view: ReadView,
  { volumes }: Pick<VolumeReplacement, 'volumes'>,
  task: Task,
): boolean {
  const service = view.get('service', task.serviceId);
  if (service === undefined || availabilityGroupOf(service) === undefined) return false;
  if (!volumes.some(({ volume }) => mounts(view, task, volume))) return false;
  if (volumes.some(({ isConversion }) => isConversion)) return true;
  const users = usersOfReplaced(view, { volumes });
  return [service, ...otherMembersOf(view, service)]
    .flatMap(({ id }) => replicaTasks(view, id))
    .some((other) => isReadyTask(new StoredTask(view, other)) && !users.includes(other));
}

/** Reports whether nothing would start a task again, so that a replacement waits for it instead of stopping it. */
export function runsOnce(task: Task): boolean {
  return task.jobIteration !== undefined || isPreStart(task);
}

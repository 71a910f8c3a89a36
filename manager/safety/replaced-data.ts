// Keeps tasks away from volumes whose content is being replaced, so that none sees a mixture or writes to the old content.

import type { Task, VolumeReplacement } from '../../shared/gen/shoal/v1/objects.ts';
import { isPreStart } from '../../shared/model/service/pre-start.ts';
import { isOnNode } from '../../shared/model/service/task-state.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { openReplacements } from '../model/volumes/replacements.ts';
import type { ReadView } from '../store/types.ts';
import { volumesOfTask } from './written-data.ts';

/** Returns why a task must not run or be scheduled. */
export function replacementHoldOf(view: ReadView, task: Task): Reason | undefined {
  for (const { phase, volumes, problem } of openReplacements(view)) {
    if (phase === 'filling') continue;
    const mounted = volumesOfTask(task);
    const volume = volumes.find((one) => mounted.includes(one.volume))?.volume;
    if (volume !== undefined)
      return { code: 'held-for-replacement', volume, ...(problem && { problem }) };
  }
  return undefined;
}

/** Returns the tasks that can use the old content. Those of a lost node that only had the volume before do not count. */
export function usersOfReplaced(view: ReadView, { volumes }: Pick<VolumeReplacement, 'volumes'>) {
  const tasks = volumes.flatMap(({ volume, nodeId, locationId }) => {
    const previous = view.get('node', view.get('location', locationId)?.nodeId ?? '');
    return [nodeId, ...(previous && !isDown(previous) ? [previous.id] : [])]
      .flatMap((id) => [...view.tasksOfNode(id)])
      .filter((task) => isOnNode(task) && volumesOfTask(task).includes(volume));
  });
  return [...new Set(tasks)];
}

/** Reports whether nothing would start a task again, so that a replacement waits for it instead of stopping it. */
export function runsOnce(task: Task): boolean {
  return task.jobIteration !== undefined || isPreStart(task);
}

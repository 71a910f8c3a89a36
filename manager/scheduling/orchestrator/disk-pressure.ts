import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import { hasLocalVolume } from '../../model/volumes/local-volume.ts';
import type { ServiceContext } from './context.ts';
import { isRunning, type Slot } from './draft.ts';
import { nodesFor } from './scale.ts';

/**
 * Returns a function that reports why an update must not replace the running task of a slot yet: disk pressure
 * would keep the replacement pending or fail its pull after the old task has stopped. The function returns undefined otherwise.
 */
export function diskPressureCheck(
  service: Service,
  context: ServiceContext,
): (slot: Slot) => Reason | undefined {
  let hasOtherNode: boolean | undefined;
  return (slot) => {
    const task = slot.wanted.find(isRunning)?.task;
    const description = task && context.cluster.node(task.nodeId)?.description;
    if (task === undefined || !description?.diskPressure) return undefined;
    hasOtherNode ??= nodesFor(service, context).some((node) => !node.description?.diskPressure);
    const isPinned =
      service.spec?.mode?.$case === 'global' ||
      Boolean(task.volumeNodeId) ||
      hasLocalVolume(task.spec);
    if (hasOtherNode && !isPinned) return undefined;
    return {
      code: 'node-disk-pressure',
      node: description.hostname,
      pressure: description.diskPressure,
    };
  };
}

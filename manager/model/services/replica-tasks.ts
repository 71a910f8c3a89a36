import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import type { ReadView } from '../../store/types.ts';

/**
 * Returns the current and past tasks of a service, without those of its `pre_start` steps. A step shares the first
 * replica's slot, so code that counts or inspects replicas must use this function instead of `tasksOfService`.
 */
export function replicaTasks(view: Pick<ReadView, 'tasksOfService'>, serviceId: string): Task[] {
  return [...view.tasksOfService(serviceId)].filter((task) => !isPreStart(task));
}

/** Identifies a slot within its service, by number (from 1) or, for a global service, by node id. */
export type SlotId = number | string;

export function slotIdOf({ slot, nodeId }: Task): SlotId {
  return slot > 0 ? slot : nodeId;
}

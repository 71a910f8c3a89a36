// The full computation of a node's assignments, which incremental results are compared with.
import type {
  AssignmentIndex,
  TouchSink,
} from '../../../../manager/nodes/dispatcher/assignments.ts';
import type { AssignmentItem } from '../../../../shared/gen/shoal/v1/dispatcher.ts';

export type Mirror = Map<string, AssignmentItem>;

/** Removes a task's status and version, because a change of only those is not sent to the node. */
export function comparable(item: AssignmentItem | undefined): unknown {
  if (item?.item?.$case !== 'task') return item;
  return { ...item.item.value, status: undefined, meta: undefined };
}

export function whole(index: AssignmentIndex, nodeId: string): Mirror {
  const mirror: Mirror = new Map();
  for (const key of keysOf(index, nodeId)) {
    const item = index.item(nodeId, key);
    if (item !== undefined) mirror.set(key, item);
  }
  return mirror;
}

export function keysOf(index: AssignmentIndex, nodeId: string): string[] {
  const shared = index.topicsOf(nodeId).flatMap((topic) => [...index.keysOfTopic(topic)]);
  return [...index.ownKeysOf(nodeId), ...shared];
}

export const silent: TouchSink = {
  touch: () => undefined,
  touchTopic: () => undefined,
  followChanged: () => undefined,
  ingressChanged: () => undefined,
};

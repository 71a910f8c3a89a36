import { type Node, NodeState } from '../../gen/shoal/v1/objects.ts';

/**
 * Reports whether a node is marked as down or has been removed. Its last reports are then outdated. A node in the unknown
 * state, as after an election, is not down.
 */
export function isDown(node: Node | undefined): boolean {
  return node === undefined || node.status?.state === NodeState.DOWN;
}

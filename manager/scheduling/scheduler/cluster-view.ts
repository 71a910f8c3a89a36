import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import type { NodeUsage } from './usage.ts';

/** The scheduler's view of the cluster at the start of a round. */
export interface ClusterView {
  nodes(): Iterable<Node>;
  node(id: string): Node | undefined;
  /** Returns the combined usage of all tasks that are assigned to the node. */
  usage(nodeId: string): NodeUsage;
  /** Returns how many tasks of the group have recently failed on the node. */
  failures(nodeId: string, groupKey: string): number;
}

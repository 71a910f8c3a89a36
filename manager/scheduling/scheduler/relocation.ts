// Predicts where tasks go if their node is drained, rebooted or lost.
import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ClusterView } from './cluster-view.ts';
import type { NodeInfo } from './filter.ts';
import type { Mirror } from './mirror.ts';
import { inPlacementOrder } from './order.ts';
import { type Decision, type Group, Planner } from './plan.ts';
import { isOverfull } from './room.ts';

type Relocation = Readonly<{
  decisions: readonly Decision[];
  /** The nodes that receive a task, and are then expected to lack memory. */
  overfull: readonly NodeInfo[];
}>;

/** Places the groups as the scheduler would if the cluster had only `nodes`. */
export function relocate(
  cluster: Pick<ClusterView, 'usage'>,
  nodes: readonly Node[],
  groups: readonly Group[],
  mirror: Pick<Mirror, 'priorityOf' | 'sizes'>,
): Relocation {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const planner = new Planner({
    nodes: () => nodes,
    node: (id) => byId.get(id),
    usage: (id) => cluster.usage(id),
    failures: () => 0,
  });
  const decisions = inPlacementOrder(groups, mirror).flatMap((group) => planner.place(group));
  const receiving = new Set(decisions.flatMap((one) => (one.kind === 'assign' ? one.nodeId : [])));
  return {
    decisions,
    overfull: [...receiving].flatMap((id) => planner.seen(id) ?? []).filter(isOverfull),
  };
}

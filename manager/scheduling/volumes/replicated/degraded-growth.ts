import type { Node } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
import { blockingNode, supports } from '../../../../shared/version-gates/support.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import type { ReadView } from '../../../store/types.ts';

/** Reports whether the managers and the nodes of the copies support growth with one current copy. */
export function canGrowAlone(view: ReadView, record: Replication): boolean {
  return (
    nodesOf(view, record).every((node) =>
      supports(node.description?.features, 'degraded-growth'),
    ) && blockingNode(view.all('node'), 'degraded-growth') === undefined
  );
}

/** Returns the nodes whose free space limits a volume's growth. A lost copy that returns without the space is replaced. */
export function growingNodes(view: ReadView, record: Replication): Node[] {
  const nodes = nodesOf(view, record);
  const remaining = nodes.filter((node) => record.current.includes(node.id) || !isDown(node));
  return remaining.length < nodes.length && canGrowAlone(view, record) ? remaining : nodes;
}

function nodesOf(view: ReadView, { copies }: Replication): Node[] {
  return copies.flatMap((id) => view.get('node', id) ?? []);
}

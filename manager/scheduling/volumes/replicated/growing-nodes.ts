import type { Node } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import type { ReadView } from '../../../store/types.ts';

/** Returns the nodes whose free space limits a volume's growth. A lost copy that returns without the space is replaced. */
export function growingNodes(view: ReadView, { copies, current }: Replication): Node[] {
  return copies
    .flatMap((id) => view.get('node', id) ?? [])
    .filter((node) => current.includes(node.id) || !isDown(node));
}

// The one remedy for a lost server. Every problem that the loss causes begins its remedy with the same sentences.

import { type Node, NodeRole } from '../../shared/gen/shoal/v1/objects.ts';
import { nodeReference } from '../model/find.ts';
import { isDown, takesNewTasks } from '../model/nodes/node-state.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { replicaUsers } from '../model/volumes/locations/bindings.ts';
import { setOfLocation } from '../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../store/types.ts';

/** With fewer managers, a cluster needs all of them. */
export const ROBUST_MANAGERS = 3;

/**
 * Returns what to do about a node that is down. `node replace` restores both its data and its vote. A plain removal restores
 * nothing, so it is offered only when no service has data on the node, and the other nodes can keep a safe quorum.
 */
export function lostNodeRemedy(view: ReadView, node: Node): string {
  const isManager = node.managerStatus !== undefined;
  const successor = successorOf(view, node);
  const [spare] = isManager && !successor?.managerStatus ? spareWorkers(view, 1) : [];
  const removal = `run "shoal node rm --force ${nodeReference(view, node.id)}"${spare ? ` and "shoal node promote ${spare}"` : ''}`;
  if (node.status?.downRule === 'left') return removal;
  const hasData = view
    .byKey('location', 'node', node.id)
    .filter(({ nodeId }) => nodeId === node.id)
    .some((one) => setOfLocation(view, one).members.length + replicaUsers(view, one).length > 0);
  if (successor !== undefined && !hasData)
    return `a newer node has the name ${hostnameOf(view, node.id)}. If the host was reinstalled, ${removal}. Otherwise, start the older host again`;
  const lacksVote =
    isManager && !spare && view.countByKey('node', 'raft', 'member') <= ROBUST_MANAGERS;
  const replacement = replaceText(view, node.id);
  return hasData || lacksVote ? replacement : `${replacement}, or ${removal}`;
}

/** Returns a node that is up, and has joined under the name of an older one. */
function successorOf(view: ReadView, { description, meta }: Node): Node | undefined {
  if (!description?.hostname) return undefined;
  return view
    .byKey('node', 'name', description.hostname)
    .find((other) => !isDown(other) && (other.meta?.createdAtMs ?? 0) > (meta?.createdAtMs ?? 0));
}

export function replaceText(view: ReadView, nodeId: string): string {
  const name = hostnameOf(view, nodeId);
  return `start ${name} again, and check its network and "systemctl status shoald". If it is gone for good, run "shoal node replace ${nodeReference(view, nodeId)} root@SERVER"`;
}

/** Returns how to get `count` more managers, from the workers or else from new servers. */
export function growthText(view: ReadView, count: number): string {
  const spares = spareWorkers(view, count);
  const added = count - spares.length;
  return [
    ...(spares.length > 0 ? [`run "shoal node promote ${spares.join(' ')}"`] : []),
    ...(added > 0
      ? [
          `add ${added === 1 ? 'a server' : `${added} servers`} with "shoal node add --manager root@SERVER"`,
        ]
      : []),
  ].join(', and ');
}

function spareWorkers(view: ReadView, count: number): string[] {
  const isSpare = (node: Node) => node.spec?.role === NodeRole.WORKER && takesNewTasks(node);
  return [...view.sorted('node', isSpare)]
    .slice(0, count)
    .map((one) => nodeReference(view, one.id));
}

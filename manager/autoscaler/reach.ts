import type { Service } from '../../shared/gen/shoal/v1/objects.ts';
import { isHeld, isIngress, networksWithVip } from '../model/nodes/items.ts';
import type { ReadView } from '../store/types.ts';

/**
 * Returns a predicate for the services that a node can have seen connections to. These are services that publish an
 * ingress port or have an HTTP route, and services with a virtual IP on a network that one of the node's tasks is
 * attached to. No stricter check or rate limit is needed, because a malicious node could scale these services up from
 * zero by connecting to them anyway.
 */
export function reachOf(
  view: Pick<ReadView, 'get' | 'tasksOfNode'>,
  nodeId: string,
): (service: Service) => boolean {
  const attached = new Set<string>();
  for (const task of view.tasksOfNode(nodeId)) {
    if (isHeld(task)) for (const { networkId } of task.networks) attached.add(networkId);
  }
  return (service) =>
    networksWithVip(service).some((id) => attached.has(id) || isIngress(view.get('network', id)));
}

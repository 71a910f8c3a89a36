import type { Node, Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { isLoopbackAddress } from '../../../shared/model/network/port-address.ts';
import { publicAddressesOf } from '../../../shared/model/node/public-addresses.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import type { Address } from '../../../shared/net/address.ts';
import type { ReadView } from '../../store/types.ts';

/** The part of the cluster that serves an address. With `caller`, it is a program on the host that connects. */
export type OwnEndpoint = Readonly<
  { kind: 'nodes'; nodeIds: readonly string[] } | { kind: 'caller' }
>;

/**
 * Returns a function that finds what in the cluster serves an address, such as that of a registry or a backup target. The
 * result is undefined for an address that is not known to be the cluster's. No name is resolved through DNS.
 */
export function ownEndpoints(
  view: ReadView,
  nodes: readonly Node[],
): (address: Address) => OwnEndpoint | undefined {
  const namesOf = (node: Node) =>
    [node.description?.hostname, node.status?.address, ...publicAddressesOf(node)].map(
      (name) => [name?.toLowerCase(), node.id] as const,
    );
  const byName = new Map(nodes.flatMap(namesOf));
  const nodesOf = (services: readonly Service[]): OwnEndpoint => {
    const tasks = services
      .flatMap(({ id }) => [...view.tasksOfService(id)])
      .filter(({ desiredState }) => isWanted(desiredState));
    return { kind: 'nodes', nodeIds: [...new Set(tasks.flatMap(({ nodeId }) => nodeId || []))] };
  };
  return ({ host, port }) => {
    const routed = view.byKey('service', 'route', host);
    if (routed.length > 0) return nodesOf(routed);
    const nodeId = byName.get(host);
    if (nodeId === undefined && host !== 'localhost' && !isLoopbackAddress(host)) return undefined;
    const publishing = view.byKey('service', 'port', `tcp/${port}`);
    if (publishing.length > 0) return nodesOf(publishing);
    return nodeId === undefined ? { kind: 'caller' } : { kind: 'nodes', nodeIds: [nodeId] };
  };
}

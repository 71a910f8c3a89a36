// Finds the published ports on which a host's own program listens. An ingress port redirects the connections to that
// program, and a host-mode port cannot be bound.

import type { HostListener, Node, PortConfig, ServiceSpec } from '../../gen/shoal/v1/objects.ts';
import { CONTROL_PORT, DATA_PATH_PORT, RAFT_PORT } from '../../process/manager-start.ts';
import { usesHostNetwork } from '../network/host-network.ts';
import { MESH_PORT } from '../network/mesh.ts';
import { hasHostAddress, hostAddressesOf, isLoopbackAddress } from '../network/port-address.ts';
import { portKey } from '../network/port-key.ts';
import { isDown } from '../node/down.ts';
import { meetsConstraints, parseConstraints } from './constraint.ts';

export const SSH_PORT = 22;
/**
 * The default ports of the manager process and the kernel's tunnels. Nodes omit them from their listeners, because they
 * open after the agent has started, so reporting them would cause further writes of the node.
 */
export const CLUSTER_PORTS = [
  `tcp/${CONTROL_PORT}`,
  `tcp/${RAFT_PORT}`,
  ...[DATA_PATH_PORT, DATA_PATH_PORT + 1, MESH_PORT].map((port) => `udp/${port}`),
];
const MAX_NAMED_PORTS = 3;

export type PortConflict = Readonly<{ port: PortConfig; node: Node; listener: HostListener }>;

/** Returns the fixed ports of `spec` that `before` does not already publish in the same mode and on the same addresses. */
export function addedPorts(spec: ServiceSpec, before: ServiceSpec | undefined): PortConfig[] {
  const keyOf = (port: PortConfig) => `${portKey(port)}/${port.publishMode || 'ingress'}`;
  const known = Map.groupBy(before?.endpoint?.ports ?? [], keyOf);
  const covers = (old: PortConfig, port: PortConfig) =>
    !hasHostAddress(old) ||
    (hasHostAddress(port) &&
      hostAddressesOf(port).every((address) => hostAddressesOf(old).includes(address)));
  return (spec.endpoint?.ports ?? []).filter(
    (port) => port.publishedPort !== 0 && !known.get(keyOf(port))?.some((old) => covers(old, port)),
  );
}

/** Reports whether a port of the service can be opened on the node. A host-mode port is open only where a task runs. */
export function canOpenOn(node: Node, port: PortConfig, spec: ServiceSpec): boolean {
  if (port.publishMode !== 'host') return true;
  const own = node.description?.inventory?.addresses ?? [];
  return (
    hostAddressesOf(port).every((address) => isLoopbackAddress(address) || own.includes(address)) &&
    meetsConstraints(parseConstraints(spec.task?.placement?.constraints ?? []), node)
  );
}

/** Returns the conflicts between some ports of a service and the listeners that the nodes have reported. */
export function portConflicts(
  spec: ServiceSpec,
  ports: readonly PortConfig[],
  nodes: readonly Node[],
): PortConflict[] {
  if (ports.length === 0) return [];
  const byKey = Map.groupBy(ports, portKey);
  return nodes.flatMap((node) =>
    (node.description?.listeners?.sockets ?? []).flatMap((listener) =>
      (byKey.get(`${listener.protocol}/${listener.port}`) ?? [])
        .filter((port) => sharesAddress(port, listener) && canOpenOn(node, port, spec))
        .map((port) => ({ port, node, listener })),
    ),
  );
}

/** Returns the conflicts that a change of a service would cause on the nodes that are up. */
export function addedConflicts(
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
  nodes: readonly Node[],
): PortConflict[] {
  // The listeners can be the service's own tasks, which the change replaces.
  if (usesHostNetwork(before?.task)) return [];
  const live = nodes.filter((node) => !isDown(node));
  return portConflicts(spec, addedPorts(spec, before), live);
}

/** Reports whether a node with guarded listeners keeps the port for this listener, instead of forwarding it. */
export function isGuarded({ role, address }: HostListener): boolean {
  return role !== '' && !isLoopbackAddress(address);
}

/** Describes conflicts, as in "port 80/tcp is already in use by nginx on node h1 and 2 other nodes". */
export function conflictText(conflicts: readonly PortConflict[]): string {
  const groups = [...Map.groupBy(conflicts, ({ port }) => portKey(port)).values()];
  const texts = groups.slice(0, MAX_NAMED_PORTS).flatMap((group) => {
    const [first] = group;
    if (first === undefined) return [];
    const { protocol, port, program, address } = first.listener;
    const where = isWildcard(address) ? '' : ` (${address})`;
    const others = new Set(group.map(({ node }) => node.id)).size - 1;
    const more = others === 0 ? '' : ` and ${others} other ${others === 1 ? 'node' : 'nodes'}`;
    const node = first.node.description?.hostname || first.node.id;
    return `port ${port}/${protocol} is already in use by ${program || 'a program'}${where} on node ${node}${more}`;
  });
  const unnamed = groups.length - texts.length;
  return [...texts, ...(unnamed > 0 ? [`${unnamed} more of the ports are in use`] : [])].join(
    ', and ',
  );
}

const isWildcard = (address: string) => address === '0.0.0.0' || address === '::';

/** A socket on `::` usually accepts IPv4 too. A port without host addresses is open on all of them except `::1`. */
function sharesAddress(port: PortConfig, { address }: HostListener): boolean {
  if (!hasHostAddress(port)) return address !== '::1';
  return hostAddressesOf(port).some(
    (own) => own === address || address === '::' || (address === '0.0.0.0' && !own.includes(':')),
  );
}

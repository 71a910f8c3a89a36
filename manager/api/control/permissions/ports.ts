// A published port receives the traffic for that port on every host, even if a process of the host listens on it.

import { TOKEN_API_PORT } from '../../../../shared/access/api-token.ts';
import type { Node, PortConfig, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { MESH_PORT } from '../../../../shared/model/network/mesh.ts';
import { hostAddressesOf } from '../../../../shared/model/network/port-address.ts';
import { portKey } from '../../../../shared/model/network/port-key.ts';
import {
  CONTROL_PORT,
  DATA_PATH_PORT,
  IMAGE_PORT,
  RAFT_PORT,
} from '../../../../shared/process/manager-start.ts';
import { type Context, ownsService, type Restriction, setting } from './rules.ts';

/** SSH, the Engine API, the dashboard and the cluster's own ports. They stay reserved while their daemon is not running. */
const RESERVED_PORTS = [
  22,
  2375,
  2376,
  TOKEN_API_PORT,
  CONTROL_PORT,
  RAFT_PORT,
  IMAGE_PORT,
  DATA_PATH_PORT,
];

export function publishedPort(
  number: number,
  context: Context<ServiceSpec>,
  port: PortConfig,
): Restriction[] {
  const { view, spec } = context;
  const key = portKey(port);
  const restricted = (permission: 'hosts' | 'unscoped', why: string) => [
    // A change of the host addresses counts as a new port.
    setting(
      permission,
      `the port ${number}/${port.protocol || 'tcp'}, which ${why}`,
      hostAddressesOf(port),
    ),
  ];
  const nodes = [...view.all('node')];
  const isReserved =
    RESERVED_PORTS.includes(number) ||
    number === view.cluster()?.dataPathPort ||
    (number === MESH_PORT && view.cluster()?.spec?.mesh) ||
    nodes.some((node) => clusterPorts(node).includes(number));
  if (isReserved) return restricted('hosts', 'is reserved for the hosts');
  const listening = nodes.find((node) => listensOn(context, node, key));
  if (listening !== undefined) {
    return restricted('hosts', `a process on node ${listening.description?.hostname} listens on`);
  }
  // Only host-mode ports need to be compared with those of other services. Spec validation rejects all other port
  // conflicts between services.
  if (port.publishMode !== 'host') return [];
  for (const other of view.all('service')) {
    const isShared = other.spec?.endpoint?.ports.some(
      (each) => each.publishMode === 'host' && portKey(each) === key,
    );
    if (isShared && other.spec?.name !== spec.name && !ownsService(context, other.spec)) {
      return restricted('unscoped', 'a service outside the scope publishes');
    }
  }
  return [];
}

function clusterPorts({ description, managerStatus }: Node): number[] {
  const addresses = [managerStatus?.address, managerStatus?.raftAddress];
  return [description?.imagePort ?? 0, ...addresses.map((each) => Number(each?.split(':').at(-1)))];
}

function listensOn({ view, listeners }: Context, node: Node, key: string): boolean {
  if (listeners?.nodeId !== node.id) return node.description?.listeningPorts.includes(key) ?? false;
  if (!listeners.ports.includes(key)) return false;
  // The daemon itself listens on each host-mode port of its tasks. Ignore those ports, as nodes do when they report
  // their listening ports.
  return ![...view.tasksOfNode(node.id)].some(({ ports }) =>
    ports.some((port) => port.publishMode === 'host' && portKey(port) === key),
  );
}

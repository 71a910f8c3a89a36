import { ShoalError } from '../../../shared/errors.ts';
import type { Network, PortConfig } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  type Cidr,
  cidrContains,
  formatIp,
  parseCidr,
  parseIp,
  withoutPrefix,
} from '../../../shared/model/network/cidr.ts';
import { networkMtu, subnetsOf } from '../model/facts.ts';
import type { Addressed } from '../model/family.ts';
import {
  CONTAINER_GATEWAY,
  CONTAINER_GATEWAY_MAC,
  CONTAINER_GATEWAY6,
  CONTAINER_NAMESERVER,
  containerLink,
  containerMac,
  EGRESS_NETWORK,
  egressLink,
  networkNamespace,
  taskNamespace,
} from '../model/names.ts';
import type { LocalTask, TaskNetworking } from '../model/types.ts';

/** One interface of a container. Interfaces are named eth0, eth1 and so on, in the order of the task's attachments. */
export type Interface = Readonly<{
  networkId: string;
  name: string;
  /** IPv4 address without a prefix length. */
  address: string;
  /** IPv4 address with its prefix length, as allocated. */
  cidr: string;
  /** IPv6 address without (`address6`) and with (`cidr6`) its prefix length, if the network has IPv6. */
  address6?: string | undefined;
  cidr6?: string | undefined;
  mac: string;
  mtu: number;
  /**
   * The other end of the veth pair, and the namespace that it is in. An undefined `peerNamespace` means the host's
   * namespace.
   */
  peer: string;
  peerNamespace: string | undefined;
  subnets: readonly string[];
  subnets6?: readonly string[];
  isIngress: boolean;
}>;

export type ContainerPlan = Readonly<{
  namespace: string;
  interfaces: readonly Interface[];
  /** The interface with the default route. Undefined if all networks are internal. */
  gateway: Interface | undefined;
  /** The interface with the IPv6 default route. It differs from `gateway` if that interface has no IPv6. */
  gateway6?: Interface | undefined;
  /**
   * Whether the namespace belongs to a standalone container. In that case, `agent/network/bridge` creates the namespace
   * and sets its default route.
   */
  isGuest?: boolean;
}>;

/** Returns the target addresses for host-mode ports, which belong to the interfaces that replies leave through. */
export function portAddresses({ gateway, gateway6, interfaces }: ContainerPlan): Addressed {
  const other = interfaces.find(({ address6 }) => address6 !== undefined);
  return {
    address: (gateway ?? interfaces[0])?.address ?? '',
    address6: (gateway6 ?? other)?.address6,
  };
}

/**
 * Plans a task's interfaces. All of its networks must be in `networks`. Throws `failed-precondition` if one cannot be
 * attached.
 *
 * The default route uses the ingress network if the task is on it, then the direct link to the host, and then the first
 * non-internal network. This order matters because published ports preserve the client's address, and a UDP server that
 * listens on all addresses replies from the source address of the route. A passive ingress interface has no routes.
 */
export function planContainer(
  task: LocalTask,
  networks: ReadonlyMap<string, Network>,
  mtu: number,
  egressAddress: string | undefined,
): ContainerPlan {
  const namespace = taskNamespace(task.taskId);
  const { length: count } = task.attachments;
  const nameOf = (networkId: string, index: number) =>
    task.interfaceNames?.[networkId] ?? `eth${index}`;
  const exit =
    egressAddress &&
    egressInterfaceOf(task.taskId, egressAddress, nameOf(EGRESS_NETWORK, count), mtu);
  if (count === 0) return { namespace, interfaces: exit ? [exit] : [], gateway: exit || undefined };
  const isPassive = (network: Network | undefined) =>
    task.hasPassiveIngress && network?.spec?.ingress;
  const interfaces = task.attachments.map((attachment, index): Interface => {
    const { networkId, address: cidr, address6: cidr6 } = attachment;
    const network = networks.get(networkId);
    if (network === undefined) {
      throw new ShoalError('failed-precondition', `network ${networkId} is not known on this host`);
    }
    const address = withoutPrefix(cidr);
    if (parseIp(address)?.family !== 4) {
      throw new ShoalError(
        'failed-precondition',
        `address "${cidr}" of task ${task.taskId} on network ${network.spec?.name} is not an IPv4 address`,
      );
    }
    return {
      networkId,
      name: task.guest?.interfaceName ?? nameOf(networkId, index),
      address,
      cidr,
      ...(cidr6 && {
        cidr6,
        address6: withoutPrefix(cidr6),
        subnets6: isPassive(network) ? [] : subnetsOf(network, 6),
      }),
      mac: task.guest?.macAddress || containerMac(task.taskId, networkId),
      mtu: networkMtu(network, mtu),
      peer: containerLink(task.taskId),
      peerNamespace: networkNamespace(networkId),
      subnets: isPassive(network) ? [] : subnetsOf(network),
      isIngress: network.spec?.ingress === true,
    };
  });
  if (task.guest !== undefined) {
    return { namespace: task.guest.namespace, interfaces, gateway: undefined, isGuest: true };
  }
  if (exit) interfaces.push(exit);
  const open = interfaces.filter(({ networkId }) => {
    const network = networks.get(networkId);
    return !network?.spec?.internal && !isPassive(network);
  });
  const outward = (links: readonly Interface[]) =>
    links.find(({ isIngress }) => isIngress) ??
    links.find(({ networkId }) => networkId === EGRESS_NETWORK) ??
    links[0];
  const gateway6 = outward(open.filter(({ address6 }) => address6 !== undefined));
  return { namespace, interfaces, gateway: outward(open), ...(gateway6 && { gateway6 }) };
}

/** Returns the interface that links a container directly to the host. */
function egressInterfaceOf(taskId: string, address: string, name: string, mtu: number): Interface {
  return {
    networkId: EGRESS_NETWORK,
    name,
    address,
    cidr: `${address}/32`,
    mac: containerMac(taskId, ''),
    mtu,
    peer: egressLink(taskId),
    peerNamespace: undefined,
    subnets: [],
    isIngress: false,
  };
}

/**
 * Returns the `ip -batch` commands for the container's namespace. Running them again repairs missing state, in which
 * case `link add` and `rule add` report "File exists". `hostNamespace` is a name or a process ID.
 */
export function containerCommands(
  { interfaces, gateway, gateway6 }: ContainerPlan,
  hostNamespace: string,
): string[] {
  const lines = ['link set lo up'];
  for (const [index, link] of interfaces.entries()) {
    const { name, address, mac, mtu, peer, peerNamespace } = link;
    const nextHop = `via ${CONTAINER_GATEWAY} dev ${name} onlink`;
    const namespace = peerNamespace ?? hostNamespace;
    lines.push(
      `link add ${name} address ${mac} mtu ${mtu} type veth peer name ${peer} address ${CONTAINER_GATEWAY_MAC} mtu ${mtu} netns ${namespace}`,
      `link set ${name} addrgenmode none`,
      // Assign the address with its prefix, which programs read to find their subnet. Do not add a route for the
      // prefix, because all packets must go through the gateway.
      `addr replace ${link.cidr} dev ${name} noprefixroute`,
      `link set ${name} up`,
      `neigh replace ${CONTAINER_GATEWAY} lladdr ${CONTAINER_GATEWAY_MAC} dev ${name} nud permanent`,
    );
    if (link === gateway) {
      lines.push(`route replace default ${nextHop} src ${address}`);
    } else {
      lines.push(...subnetRoutes(link));
    }
    if (link.address6 !== undefined) lines.push(...commands6(link, link === gateway6));
    if (interfaces.length > 1) {
      // Use source-based routing, so that a reply leaves through the interface that received the request.
      const table = 100 + index;
      lines.push(
        `route replace default ${nextHop} table ${table}`,
        `rule add pref ${table} from ${address} lookup ${table}`,
      );
    }
  }
  return lines;
}

/**
 * Returns the commands that route the subnets of networks that have grown. The interface with the default route needs
 * none. Running the commands again changes nothing.
 */
export function addedSubnetCommands({ interfaces, gateway }: ContainerPlan): string[] {
  return interfaces
    .filter((link) => link !== gateway && link.subnets.length > 1)
    .flatMap(subnetRoutes);
}

function subnetRoutes({ name, address, subnets }: Interface): string[] {
  return subnets.map(
    (to) => `route replace ${to} via ${CONTAINER_GATEWAY} dev ${name} onlink src ${address}`,
  );
}

/**
 * Returns the IPv6 commands for an interface. Addresses and neighbors are static, so no autoconfiguration or discovery
 * is needed.
 */
function commands6(
  { name, address6, cidr6, subnets6 = [] }: Interface,
  isGateway: boolean,
): string[] {
  const nextHop = `via ${CONTAINER_GATEWAY6} dev ${name} onlink src ${address6}`;
  return [
    `addr replace ${cidr6} dev ${name} nodad noprefixroute`,
    `neigh replace ${CONTAINER_GATEWAY6} lladdr ${CONTAINER_GATEWAY_MAC} dev ${name} nud permanent`,
    ...(isGateway ? ['::/0'] : subnets6).map((to) => `route replace ${to} ${nextHop}`),
  ];
}

export function taskNetworkingOf(
  plan: ContainerPlan,
  netnsPath: string,
  hostPorts: readonly PortConfig[],
): TaskNetworking {
  const reachable = plan.interfaces.length > 0;
  return {
    netnsPath,
    nameservers: reachable ? [CONTAINER_NAMESERVER] : [],
    sysctls: {},
    hostPorts,
    interfaces: plan.interfaces.map(({ networkId, cidr, cidr6, mac, name, isIngress }, index) => ({
      networkId,
      address: cidr,
      gateway: CONTAINER_GATEWAY,
      ...(cidr6 && { address6: cidr6, gateway6: CONTAINER_GATEWAY6 }),
      macAddress: mac,
      name,
      isIngress: isIngress || (index > 0 && networkId === EGRESS_NETWORK),
    })),
  };
}

/**
 * Returns the first free address in the pool that is in none of the `avoided` subnets, skipping the first two. Returns
 * undefined if the pool is exhausted.
 */
export function freeEgressAddress(
  pool: string,
  taken: ReadonlySet<string>,
  avoided: readonly Cidr[] = [],
): string | undefined {
  const cidr = parseCidr(pool);
  if (cidr?.family !== 4) return undefined;
  for (let value = cidr.base + 2n; ; value++) {
    const ip = { family: 4 as const, value };
    // The last address is the subnet's broadcast address.
    if (!cidrContains(cidr, { family: 4, value: value + 1n })) return undefined;
    const subnet = avoided.find((each) => cidrContains(each, ip));
    // Continue after the subnet's last address.
    if (subnet !== undefined) value = subnet.base + (1n << BigInt(32 - subnet.prefix)) - 1n;
    else if (!taken.has(formatIp(ip))) return formatIp(ip);
  }
}

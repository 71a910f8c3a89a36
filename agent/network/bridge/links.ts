import { formatCidr, parseCidr, withoutPrefix } from '../../../shared/model/network/cidr.ts';
import type { TableState } from '../kernel/state.ts';
import { gatewayMac } from '../model/names.ts';

// Each link that Shoal creates records its purpose in its interface alias (`ip link set alias`), so nothing has to be
// stored on disk. After a crash, the aliases show which container has which address. Links without an alias with this
// prefix are never touched.

const ALIAS_PREFIX = 'shoal';
/** First routing table ID for this module. The data plane numbers its tables from 100. */
const FIRST_SECONDARY_TABLE = 1000;
/** Route metric that is higher than the kernel's defaults, which are 0 for IPv4 and 1024 for IPv6. */
const SECONDARY_METRIC = 2048;

/** A network's bridge. */
export type BridgePlan = Readonly<{
  name: string;
  networkId: string;
  /** The host's addresses on the bridge, in CIDR notation. */
  addresses: readonly string[];
  mtu: number;
}>;

/** A container's link to a bridge. */
export type LinkPlan = Readonly<{
  /** Name of the link's end on the host. */
  name: string;
  containerId: string;
  networkId: string;
  endpointId: string;
  /** IPv4 address in CIDR notation. */
  address: string;
  /** IPv6 address in CIDR notation, or empty if the network has no IPv6. */
  address6: string;
  macAddress: string;
  interfaceName: string;
  bridge: string;
  mtu: number;
  /** Whether the container can reach only the host on this bridge. */
  isIsolated: boolean;
  /**
   * Link type for macvlan and ipvlan, or empty for a bridge network. If set, `bridge` names the parent interface, and
   * the container's link has no peer in the host's namespace.
   */
  linkType: string;
}>;

/** The state of the host's network namespace. */
export type HostState = Readonly<{
  bridges: ReadonlyMap<string, BridgeState>;
  links: readonly LinkState[];
  /** Maps each VLAN link that Shoal created to the ID of its network. */
  vlans: ReadonlyMap<string, string>;
  /** Names of all links. */
  devices: ReadonlySet<string>;
  /** Destinations of the host's routes, except those through Shoal's bridges, and the host's DNS servers. */
  subnets: readonly string[];
  /** The smallest MTU of the host's IPv4 default routes, or Infinity if it has none. */
  mtu: number;
  table: TableState | undefined;
}>;

/** A bridge device on the host. `networkId` is empty if Shoal did not create it. */
export type BridgeState = Readonly<{
  networkId: string;
  up: boolean;
  mtu: number;
  addresses: readonly string[];
  /** Subnets that the host routes through the bridge. */
  subnets: readonly string[];
}>;

/** A container link as read from the kernel. Container and network IDs are truncated to 12 digits. */
export type LinkState = Omit<LinkPlan, 'mtu' | 'isIsolated' | 'linkType'> &
  Readonly<{ up: boolean }>;

export const SHORT_ID = 12;

/** Returns the `ip -batch` commands that create or repair a bridge. The list is empty if the bridge is correct. */
export function bridgeCommands(plan: BridgePlan, found: BridgeState | undefined): string[] {
  const { name, networkId, addresses, mtu } = plan;
  const lines: string[] = [];
  if (found === undefined) {
    // Set a fixed MAC address. Otherwise, the bridge takes the address of a port and changes it as containers come and
    // go, while the remaining containers keep using the old one for their gateway.
    const macAddress = gatewayMac(networkId, 'host');
    lines.push(
      `link add ${name} address ${macAddress} mtu ${mtu} type bridge`,
      `link set ${name} addrgenmode none alias ${ALIAS_PREFIX},network,${networkId}`,
    );
  } else if (found.networkId === networkId && found.mtu !== mtu) {
    lines.push(`link set ${name} mtu ${mtu}`);
  }
  for (const address of addresses) {
    if (!found?.addresses.includes(address)) {
      lines.push(`addr replace ${address} ${flagsOf(address)} dev ${name}`);
    }
  }
  // Remove stale addresses only from Shoal's own bridges, and keep the IPv6 link-local address.
  const left = found?.networkId === networkId ? found.addresses : [];
  for (const address of left) {
    if (addresses.includes(address) || address.startsWith('fe80:')) continue;
    lines.push(`addr del ${address} dev ${name}`);
  }
  // Without a link-local address the kernel sends no neighbor solicitations for the packets that it forwards.
  const isOwn = found === undefined || found.networkId === networkId;
  const hasLinkLocal = left.some((address) => address.startsWith('fe80:'));
  if (isOwn && !hasLinkLocal && addresses.some((address) => address.includes(':'))) {
    lines.push(`addr replace ${linkLocalOf(gatewayMac(networkId, 'host'))} nodad dev ${name}`);
  }
  if (!found?.up) lines.push(`link set ${name} up`);
  for (const address of found?.up ? addresses : []) {
    const cidr = parseCidr(address);
    const subnet = cidr === undefined ? '' : formatCidr(cidr);
    // Restore the subnet's route, which is lost if another program replaced it with its own.
    if (cidr?.family !== 4 || found?.subnets.includes(subnet)) continue;
    lines.push(
      `route replace ${subnet} dev ${name} proto kernel scope link src ${withoutPrefix(address)}`,
    );
  }
  return lines;
}

/** Returns the `ip -batch` commands that create a network's parent VLAN link. */
export function vlanCommands(
  name: string,
  vlan: Readonly<{ of: string; id: number }>,
  networkId: string,
): string[] {
  return [
    `link add link ${vlan.of} name ${name} type vlan id ${vlan.id}`,
    `link set ${name} alias ${ALIAS_PREFIX},network,${networkId} up`,
  ];
}

/**
 * Returns the `ip -batch` commands that connect a container's namespace to a bridge or parent link. They run on the
 * host.
 */
export function linkCommands(plan: LinkPlan, namespace: string): string[] {
  const { name, interfaceName, macAddress, mtu, bridge } = plan;
  if (plan.linkType !== '') {
    const address = macAddress && ` address ${macAddress}`;
    const size = mtu > 0 ? ` mtu ${mtu}` : '';
    return [
      `link add link ${bridge} name ${interfaceName}${address}${size} netns ${namespace} type ${plan.linkType}`,
    ];
  }
  return [
    `link add ${name} mtu ${mtu} master ${bridge} type veth peer name ${interfaceName} address ${macAddress} mtu ${mtu} netns ${namespace}`,
    portCommand(plan),
  ];
}

/** Returns the commands that reattach a link to its bridge after the bridge was recreated. */
export function rejoinCommands(plan: LinkPlan): string[] {
  return [`link set ${plan.name} master ${plan.bridge}`, portCommand(plan)];
}

function portCommand(plan: LinkPlan): string {
  // Hairpin mode lets a container reach itself through a published port, which the kernel may translate on the bridge.
  const port = `type bridge_slave hairpin on${plan.isIsolated ? ' isolated on' : ''}`;
  return `link set ${plan.name} addrgenmode none alias ${aliasOf(plan)} up ${port}`;
}

/** Returns the alias of a container link. `parseAlias` parses it. */
export function aliasOf(plan: LinkPlan): string {
  const facts = [
    plan.containerId.slice(0, SHORT_ID),
    plan.networkId.slice(0, SHORT_ID),
    plan.endpointId,
    plan.interfaceName,
    plan.macAddress,
    plan.address,
    plan.address6,
  ];
  return `${ALIAS_PREFIX},endpoint,${facts.join()}`;
}

/** An interface inside a container. */
export type InterfacePlan = Readonly<{
  name: string;
  /** Empty for ipvlan, which shares the MAC address of its parent. */
  macAddress: string;
  /** IPv4 address in CIDR notation. */
  address: string;
  /** IPv6 address in CIDR notation, or empty if the network has no IPv6. */
  address6: string;
  /** Additional link-local addresses in CIDR notation. */
  linkLocal: readonly string[];
  /** The interface alias that identifies the link. Empty for a veth pair, whose end on the host carries the alias. */
  alias: string;
  /**
   * The network's IPv4 and IPv6 gateway addresses. On a bridge network, the gateway is the host, even if the network is
   * internal. Empty if routes use the link directly, without a gateway.
   */
  host: string;
  host6: string;
  isInternal: boolean;
  /** Whether this interface has the default route, for IPv4 and for IPv6. */
  isGateway: boolean;
  isGateway6: boolean;
}>;

/** Returns the `ip -batch` commands for a container's namespace. They are idempotent. */
export function containerCommands(
  interfaces: readonly InterfacePlan[],
  isShared = false,
): string[] {
  const lines = ['link set lo up'];
  for (const { name, alias, address, address6, macAddress, linkLocal } of interfaces) {
    // ipvlan links share a MAC address, so only the kernel can generate distinct link-local addresses for them.
    const mode = macAddress === '' && address6 !== '' ? 'eui64' : 'none';
    lines.push(`link set ${name} addrgenmode ${mode}${alias && ` alias ${alias}`}`);
    const own6 = address6 !== '' && macAddress !== '' ? [linkLocalOf(macAddress)] : [];
    for (const each of [address, ...own6, address6, ...linkLocal].filter(Boolean)) {
      lines.push(`addr replace ${each} ${flagsOf(each)} dev ${name}`);
    }
    lines.push(`link set ${name} up`);
  }
  return [
    ...lines,
    ...(isShared ? interfaces.flatMap(secondaryRoutes) : routeCommands(interfaces)),
  ];
}

/**
 * Returns the routes for a container that is also on overlay networks. Replies leave through the interface that
 * received the request. Other traffic uses this interface only if there is no other default route.
 */
function secondaryRoutes(link: InterfacePlan, index: number): string[] {
  const { name, address, host, host6, isInternal, isGateway, isGateway6 } = link;
  const subnet = parseCidr(address);
  if (isInternal || subnet === undefined) return [];
  const table = FIRST_SECONDARY_TABLE + index;
  const defaultRoute = `default${viaOf(host)} dev ${name}`;
  return [
    `route replace ${formatCidr(subnet)} dev ${name} table ${table}`,
    `route replace ${defaultRoute} table ${table}`,
    `rule add pref ${table} from ${withoutPrefix(address)} lookup ${table}`,
    ...(isGateway ? [`route replace ${defaultRoute} metric ${SECONDARY_METRIC}`] : []),
    ...(isGateway6
      ? [`route replace ::/0${viaOf(host6)} dev ${name} metric ${SECONDARY_METRIC}`]
      : []),
  ];
}

/** Returns the commands for the default routes, which depend on all of the container's networks. */
export function routeCommands(interfaces: readonly InterfacePlan[]): string[] {
  const gateway = interfaces.find(({ isGateway }) => isGateway);
  const gateway6 = interfaces.find(({ isGateway6 }) => isGateway6);
  const lines: string[] = [];
  if (gateway !== undefined) {
    lines.push(`route replace default${viaOf(gateway.host)} dev ${gateway.name}`);
  }
  if (gateway6 !== undefined) {
    // Without a gateway address, `ip` would take "default" to mean IPv4, and a command in `ip -batch` cannot use the
    // option -6.
    const destination = gateway6.host6 === '' ? '::/0' : 'default';
    lines.push(`route replace ${destination}${viaOf(gateway6.host6)} dev ${gateway6.name}`);
  }
  return lines;
}

function viaOf(gateway: string): string {
  return gateway && ` via ${gateway}`;
}

/** Parses a link's alias. Returns undefined if it is not a Shoal alias. */
export function parseAlias(
  alias: string,
):
  | Readonly<{ kind: 'network'; networkId: string }>
  | (Readonly<{ kind: 'endpoint' }> & Omit<LinkState, 'name' | 'bridge' | 'up'>)
  | undefined {
  const [mark, kind, ...facts] = alias.split(',');
  if (mark !== ALIAS_PREFIX) return undefined;
  if (kind === 'network') return { kind, networkId: facts[0] ?? '' };
  if (kind !== 'endpoint') return undefined;
  const [
    containerId = '',
    networkId = '',
    endpointId = '',
    interfaceName = '',
    macAddress = '',
    address = '',
    address6 = '',
  ] = facts;
  return { kind, containerId, networkId, endpointId, interfaceName, macAddress, address, address6 };
}

/**
 * Returns the flags for `ip addr`. IPv6 skips duplicate address detection, which takes a second, because only Shoal
 * assigns these addresses.
 */
function flagsOf(address: string): string {
  return address.includes(':') ? 'nodad' : 'brd +';
}

/** Derives the IPv6 link-local address from a MAC address (RFC 4291, appendix A). */
function linkLocalOf(macAddress: string): string {
  const [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0] = macAddress
    .split(':')
    .map((byte) => Number.parseInt(byte, 16));
  const groups = [((a ^ 2) << 8) | b, (c << 8) | 0xff, 0xfe00 | d, (e << 8) | f];
  return `fe80::${groups.map((group) => group.toString(16)).join(':')}/64`;
}

import { formatCidr, parseCidr, withoutPrefix } from '../../../shared/model/cidr.ts';
import { gatewayMac } from '../names.ts';
import type { TableState } from '../state.ts';

// Each link of ours says in its alias what it is for. So nothing has to be remembered on disk: after a crash the kernel
// tells which container has which address, and links of others are never touched.

const MARK = 'shoal';
/** The data plane counts its routing tables from 100. */
const FIRST_SIDE_TABLE = 1000;
/** Above the kernel's defaults, 0 for IPv4 and 1024 for IPv6. */
const SIDE_METRIC = 2048;

/** A network's bridge. */
export type BridgePlan = Readonly<{
  name: string;
  networkId: string;
  /** CIDR, the host's own. */
  addresses: readonly string[];
  mtu: number;
}>;

/** A container's link to a bridge. */
export type LinkPlan = Readonly<{
  /** The host's end. */
  name: string;
  containerId: string;
  networkId: string;
  endpointId: string;
  /** CIDR. */
  address: string;
  /** Empty without IPv6. */
  address6: string;
  macAddress: string;
  interfaceName: string;
  bridge: string;
  mtu: number;
  /** It reaches nobody else on the bridge but the host. */
  isIsolated: boolean;
  /** Of macvlan and ipvlan: then `bridge` is the parent, and there is no end on the host; empty: it is on a bridge. */
  linkType: string;
}>;

/** What the host's namespace holds. */
export type HostState = Readonly<{
  bridges: ReadonlyMap<string, BridgeState>;
  links: readonly LinkState[];
  /** VLANs that were made for a network -> its id. */
  vlans: ReadonlyMap<string, string>;
  /** Names of all links. */
  devices: ReadonlySet<string>;
  /** Destinations of the host's routes, ours left out. */
  subnets: readonly string[];
  table: TableState | undefined;
}>;

/** Any bridge; `networkId` is '' for one that is not ours. */
export type BridgeState = Readonly<{
  networkId: string;
  up: boolean;
  addresses: readonly string[];
  /** Subnets that the host reaches by it. */
  subnets: readonly string[];
}>;

/** A link of ours; ids are cut to 12 digits. */
export type LinkState = Omit<LinkPlan, 'mtu' | 'isIsolated' | 'linkType'> &
  Readonly<{ up: boolean }>;

export const SHORT_ID = 12;

/** Commands of `ip -batch` for what a bridge lacks; none when it is as it should be. */
export function bridgeCommands(plan: BridgePlan, found: BridgeState | undefined): string[] {
  const { name, networkId, addresses, mtu } = plan;
  const lines: string[] = [];
  if (found === undefined) {
    // With an address of its own: else it takes that of a port, another one each time containers come and go, and those
    // that stay would look for their gateway at the old one.
    const macAddress = gatewayMac(networkId, 'host');
    lines.push(
      `link add ${name} address ${macAddress} mtu ${mtu} type bridge`,
      `link set ${name} addrgenmode none alias ${MARK},network,${networkId}`,
    );
  }
  for (const address of addresses) {
    if (!found?.addresses.includes(address)) {
      lines.push(`addr replace ${address} ${flagsOf(address)} dev ${name}`);
    }
  }
  // Of a bridge of ours only, and not the link's own address of IPv6.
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
    // Whoever had another way there took the place of this one.
    if (cidr?.family !== 4 || found?.subnets.includes(subnet)) continue;
    lines.push(
      `route replace ${subnet} dev ${name} proto kernel scope link src ${withoutPrefix(address)}`,
    );
  }
  return lines;
}

/** Commands of `ip -batch` for a VLAN that a network needs as its parent. */
export function vlanCommands(
  name: string,
  vlan: Readonly<{ of: string; id: number }>,
  networkId: string,
): string[] {
  return [
    `link add link ${vlan.of} name ${name} type vlan id ${vlan.id}`,
    `link set ${name} alias ${MARK},network,${networkId} up`,
  ];
}

/** Commands of `ip -batch` in the host's namespace that join a container's namespace to a bridge. */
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

/** Brings a link back to its bridge, which was made anew. */
export function rejoinCommands(plan: LinkPlan): string[] {
  return [`link set ${plan.name} master ${plan.bridge}`, portCommand(plan)];
}

function portCommand(plan: LinkPlan): string {
  // Hairpin: a container may reach itself by a published port, which the kernel may translate on the bridge.
  const port = `type bridge_slave hairpin on${plan.isIsolated ? ' isolated on' : ''}`;
  return `link set ${plan.name} addrgenmode none alias ${aliasOf(plan)} up ${port}`;
}

/** Read back by `parseAlias`. */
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
  return `${MARK},endpoint,${facts.join()}`;
}

/** An interface inside a container. */
export type InterfacePlan = Readonly<{
  name: string;
  /** Empty with ipvlan, which shares that of its parent. */
  macAddress: string;
  /** CIDR. */
  address: string;
  /** Empty without IPv6. */
  address6: string;
  /** CIDR, further ones. */
  linkLocal: readonly string[];
  /** Empty where the other end has one. */
  alias: string;
  /**
   * The network's gateways: on a bridge the host, on internal networks too. Empty
   * where the link itself leads everywhere.
   */
  host: string;
  host6: string;
  isInternal: boolean;
  /** Whether all else is reached by it, with IPv4 and with IPv6. */
  isGateway: boolean;
  isGateway6: boolean;
}>;

/** Commands of `ip -batch` in a container's namespace; they may be repeated. */
export function containerCommands(
  interfaces: readonly InterfacePlan[],
  isShared = false,
): string[] {
  const lines = ['link set lo up'];
  for (const { name, alias, address, address6, macAddress, linkLocal } of interfaces) {
    // Where several links share a MAC address, the kernel alone knows how to tell them apart.
    const mode = macAddress === '' && address6 !== '' ? 'eui64' : 'none';
    lines.push(`link set ${name} addrgenmode ${mode}${alias && ` alias ${alias}`}`);
    const own6 = address6 !== '' && macAddress !== '' ? [linkLocalOf(macAddress)] : [];
    for (const each of [address, ...own6, address6, ...linkLocal].filter(Boolean)) {
      lines.push(`addr replace ${each} ${flagsOf(each)} dev ${name}`);
    }
    lines.push(`link set ${name} up`);
  }
  return [...lines, ...(isShared ? interfaces.flatMap(sideRoutes) : routeCommands(interfaces))];
}

/** Routes beside those of the data plane: answers leave where the question came, all else only without another way out. */
function sideRoutes(link: InterfacePlan, index: number): string[] {
  const { name, address, host, host6, isInternal, isGateway, isGateway6 } = link;
  const subnet = parseCidr(address);
  if (isInternal || subnet === undefined) return [];
  const table = FIRST_SIDE_TABLE + index;
  const onward = `default${viaOf(host)} dev ${name}`;
  return [
    `route replace ${formatCidr(subnet)} dev ${name} table ${table}`,
    `route replace ${onward} table ${table}`,
    `rule add pref ${table} from ${withoutPrefix(address)} lookup ${table}`,
    ...(isGateway ? [`route replace ${onward} metric ${SIDE_METRIC}`] : []),
    ...(isGateway6 ? [`route replace ::/0${viaOf(host6)} dev ${name} metric ${SIDE_METRIC}`] : []),
  ];
}

/** The part of it that depends on which other networks there are. */
export function routeCommands(interfaces: readonly InterfacePlan[]): string[] {
  const gateway = interfaces.find(({ isGateway }) => isGateway);
  const gateway6 = interfaces.find(({ isGateway6 }) => isGateway6);
  const lines: string[] = [];
  if (gateway !== undefined) {
    lines.push(`route replace default${viaOf(gateway.host)} dev ${gateway.name}`);
  }
  if (gateway6 !== undefined) {
    const family = gateway6.host6 === '' ? '-6 ' : '';
    lines.push(`${family}route replace default${viaOf(gateway6.host6)} dev ${gateway6.name}`);
  }
  return lines;
}

function viaOf(gateway: string): string {
  return gateway && ` via ${gateway}`;
}

/** What the alias of a link says; undefined: it is not ours. */
export function parseAlias(
  alias: string,
):
  | Readonly<{ kind: 'network'; networkId: string }>
  | (Readonly<{ kind: 'endpoint' }> & Omit<LinkState, 'name' | 'bridge' | 'up'>)
  | undefined {
  const [mark, kind, ...facts] = alias.split(',');
  if (mark !== MARK) return undefined;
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

/** No look for others with the same address: nobody else gives them out, and a container would wait for a second. */
function flagsOf(address: string): string {
  return address.includes(':') ? 'nodad' : 'brd +';
}

/** RFC 4291, appendix A. */
function linkLocalOf(macAddress: string): string {
  const [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0] = macAddress
    .split(':')
    .map((byte) => Number.parseInt(byte, 16));
  const groups = [((a ^ 2) << 8) | b, (c << 8) | 0xff, 0xfe00 | d, (e << 8) | f];
  return `fe80::${groups.map((group) => group.toString(16)).join(':')}/64`;
}

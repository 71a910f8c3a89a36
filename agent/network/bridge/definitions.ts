import { ShoalError } from '../../../shared/errors.ts';
import { isId } from '../../../shared/ids.ts';
import {
  type Cidr,
  cidrContains,
  cidrsOverlap,
  formatCidr,
  parseCidr,
  parseIp,
  withoutPrefix,
} from '../../../shared/model/cidr.ts';
import { DEFAULT_POOLS, firstAddress, freeSubnet, type PoolRange } from './addresses.ts';
import { BRIDGE_PREFIX, DEFAULT_BRIDGE } from './names.ts';
import { bridgeOptions, isOnParent, optionsWarning, parentOptions } from './options.ts';
import type { AddressPool, HostNetwork, HostNetworkSpec } from './types.ts';

/** Ids of the networks that each host has without anyone creating them: the same on all hosts. */
export const BRIDGE_ID = 'b1'.repeat(32);
const HOST_ID = 'b2'.repeat(32);
const NONE_ID = 'b3'.repeat(32);
/** The ids of the networks that stand for the network modes `host` and `none`. */
export const MODE_NETWORK_IDS = { host: HOST_ID, none: NONE_ID } as const;

/** What a host's administrator says of its networks: daemon.json. */
export type NetworkSettings = Readonly<{
  /** The host's address on the network `bridge`, with its length; empty: chosen. */
  bridgeAddress: string;
  /** Containers there get addresses of this part; empty: of the whole subnet. */
  bridgeRange: string;
  /** A subnet of IPv6 for the network `bridge`; empty: it has none. */
  bridgeSubnet6: string;
  /** Options of the network `bridge`, as `--opt` gives them to others. */
  bridgeOptions: Readonly<Record<string, string>>;
  /** Of bridges that users make, unless they say else. */
  defaultOptions: Readonly<Record<string, string>>;
  /** Subnets for networks that name none. */
  pools: readonly PoolRange[];
  /** Whether other machines can reach published ports at the container's own address. */
  allowDirectRouting: boolean;
}>;

export const NO_NETWORK_SETTINGS: NetworkSettings = {
  bridgeAddress: '',
  bridgeRange: '',
  bridgeSubnet6: '',
  bridgeOptions: {},
  defaultOptions: {},
  pools: DEFAULT_POOLS,
  allowDirectRouting: false,
};

/** Docker's three. `address` is the host's on the network `bridge`, with its length; empty: not chosen yet. */
export function predefined(address: string, settings = NO_NETWORK_SETTINGS): HostNetwork[] {
  const common = {
    createdAtMs: 0,
    labels: {},
    options: {},
    internal: false,
    ipv6: false,
    pools: [],
  };
  const { bridgeRange: range, bridgeSubnet6: subnet6 } = settings;
  const pool = { subnet: subnetOf(address), gateway: withoutPrefix(address), auxAddresses: {} };
  const pools = [{ ...pool, range }];
  if (subnet6 !== '') {
    pools.push({ subnet: subnet6, gateway: firstAddress(subnet6), range: '', auxAddresses: {} });
  }
  // As Docker shows them: tools look for the bridge's name here.
  const options = {
    'com.docker.network.bridge.default_bridge': 'true',
    'com.docker.network.bridge.enable_icc': 'true',
    'com.docker.network.bridge.enable_ip_masquerade': 'true',
    'com.docker.network.bridge.host_binding_ipv4': '0.0.0.0',
    'com.docker.network.bridge.name': DEFAULT_BRIDGE,
    'com.docker.network.driver.mtu': '1500',
    ...settings.bridgeOptions,
  };
  const bridge = { ...common, options, pools, ipv6: subnet6 !== '' };
  return [
    { ...bridge, id: BRIDGE_ID, name: 'bridge', driver: 'bridge' },
    { ...common, id: HOST_ID, name: 'host', driver: 'host' },
    { ...common, id: NONE_ID, name: 'none', driver: 'null' },
  ];
}

function subnetOf(address: string): string {
  const cidr = parseCidr(address);
  return cidr === undefined ? '' : formatCidr(cidr);
}

/** Earlier versions reached the DNS server through this hidden network. Containers that they started keep the link until they stop. */
export const NAMES_NETWORK: HostNetwork = {
  id: 'b4'.repeat(32),
  name: '',
  driver: 'bridge',
  createdAtMs: 0,
  labels: {},
  options: {
    'com.docker.network.bridge.name': `${BRIDGE_PREFIX}names`,
    'com.docker.network.bridge.enable_icc': 'false',
    'com.docker.network.container_iface_prefix': 'names',
  },
  internal: true,
  ipv6: false,
  pools: [{ subnet: '169.254.66.0/23', gateway: '169.254.66.1', range: '', auxAddresses: {} }],
};

/**
 * The way out of containers that are on networks of the cluster only, and to the ports that they publish on this host.
 * They do not see each other there. Nobody sees it.
 */
export const EXIT_NETWORK: HostNetwork = {
  ...NAMES_NETWORK,
  id: 'b5'.repeat(32),
  options: {
    'com.docker.network.bridge.name': `${BRIDGE_PREFIX}exit`,
    'com.docker.network.bridge.enable_icc': 'false',
    'com.docker.network.container_iface_prefix': 'exit',
  },
  internal: false,
  pools: [{ subnet: '169.254.72.0/21', gateway: '169.254.72.1', range: '', auxAddresses: {} }],
};

export const HIDDEN_NETWORKS: readonly HostNetwork[] = [NAMES_NETWORK, EXIT_NETWORK];

export function isHidden({ id }: Pick<HostNetwork, 'id'>): boolean {
  return HIDDEN_NETWORKS.some((network) => network.id === id);
}

export function isPredefined({ id }: Pick<HostNetwork, 'id'>): boolean {
  return id === BRIDGE_ID || id === HOST_ID || id === NONE_ID;
}

/** This host's part of a node-local network of the cluster. */
export function isOfCluster({ id }: Pick<HostNetwork, 'id'>): boolean {
  return isId(id);
}

/** The spec with the addresses and options of its configuration. Throws ShoalError `not-found`. */
export function configured(
  spec: HostNetworkSpec,
  networks: readonly HostNetwork[],
): HostNetworkSpec {
  const { configFrom } = spec;
  if (configFrom === undefined) return spec;
  const config = networks.find(({ name, configOnly }) => configOnly && name === configFrom);
  if (config === undefined) {
    throw new ShoalError(
      'not-found',
      `configuration network "${configFrom}" does not exist on this host: create it with --config-only`,
    );
  }
  const { options, pools, ipv6, labels } = config;
  const whole = { ...spec, options, pools, ipv6, labels: { ...labels, ...spec.labels } };
  optionsWarning(whole); // throws for options that this driver lacks
  return whole;
}

/** By id, name, or a unique beginning of an id. Throws ShoalError `invalid-argument` for one that several have. */
export function findNetwork<T extends Pick<HostNetwork, 'id' | 'name'>>(
  networks: readonly T[],
  wanted: string,
): T | undefined {
  const exact =
    networks.find(({ id }) => id === wanted) ?? networks.find(({ name }) => name === wanted);
  if (exact !== undefined || wanted === '') return exact;
  const matching = networks.filter(({ id }) => id.startsWith(wanted));
  if (matching.length > 1) throw ambiguous(wanted, matching.length);
  return matching[0];
}

export function ambiguous(wanted: string, count: number): ShoalError {
  return new ShoalError(
    'invalid-argument',
    `network ${wanted} is ambiguous (${count} matches found based on ID prefix)`,
  );
}

export type DefinitionContext = Readonly<{
  id: string;
  nowMs: number;
  networks: readonly HostNetwork[];
  pools: readonly PoolRange[];
  /** Subnets that something else on the host uses: none of them is chosen, but one may be asked for. */
  used: readonly string[];
  /** Subnets that a network cannot have, even on request. */
  reserved: readonly string[];
}>;

/** A new network with all its addresses. Throws ShoalError in Docker's words. */
export function defineNetwork(spec: HostNetworkSpec, context: DefinitionContext): HostNetwork {
  const { id, nowMs, networks } = context;
  if (spec.name.trim() === '') {
    throw new ShoalError('invalid-argument', 'invalid name: name is empty');
  }
  const same = networks.find(({ name }) => name === spec.name);
  if (same !== undefined && isPredefined(same)) {
    throw new ShoalError(
      'permission-denied',
      // Docker's message ends with a space.
      `operation is not permitted on predefined ${spec.name} network `,
    );
  }
  if (same !== undefined) throw nameTaken(spec.name);
  const problems = spec.pools.flatMap((pool) => poolProblems(pool));
  if (problems.length > 0) {
    throw new ShoalError('invalid-argument', `invalid network config:\n${problems.join('\n')}`);
  }
  if (spec.configOnly) return { ...spec, id, createdAtMs: nowMs };
  if (isOnParent(spec)) parentOptions(spec);
  const bridgeName = spec.driver === 'bridge' ? bridgeOptions(spec).bridgeName : '';
  if (spec.driver === 'bridge' && !spec.internal) {
    if (Object.values(bridgeOptions(spec).gatewayModes).includes('isolated')) {
      throw new ShoalError(
        'invalid-argument',
        "gateway mode 'isolated' can only be used for an internal network",
      );
    }
  }
  const rival = networks.find(
    (network) =>
      bridgeName && !network.configOnly && bridgeOptions(network).bridgeName === bridgeName,
  );
  if (rival !== undefined) {
    throw new ShoalError(
      'permission-denied',
      `cannot create network ${id} (${bridgeName}): conflicts with network ${rival.id} (${bridgeName}): networks have same bridge name`,
    );
  }
  return { ...spec, id, createdAtMs: nowMs, pools: choosePools(spec, context) };
}

export function nameTaken(name: string): ShoalError {
  return new ShoalError('already-exists', `network with name ${name} already exists`);
}

/** Those asked for, and one for each family that has none. */
function choosePools(spec: HostNetworkSpec, context: DefinitionContext): AddressPool[] {
  const subnetsOf = ({ pools }: HostNetwork) => pools.map(({ subnet }) => subnet);
  const own = context.networks.flatMap(subnetsOf);
  const inUse = context.networks.filter(({ configOnly }) => !configOnly).flatMap(subnetsOf);
  const chosen: AddressPool[] = [];
  const asked = spec.pools.filter(({ subnet }) => subnet !== '');
  for (const pool of asked) {
    const cidr = parseCidr(pool.subnet);
    if (cidr === undefined || (cidr.family === 6 && !spec.ipv6)) continue;
    const taken = [...inUse, ...context.reserved, ...chosen.map(({ subnet }) => subnet)];
    if (taken.some((other) => overlap(cidr, other))) {
      throw new ShoalError(
        'permission-denied',
        'invalid pool request: Pool overlaps with other one on this address space',
      );
    }
    chosen.push(pool.gateway ? pool : { ...pool, gateway: firstOf(pool), isGatewayChosen: true });
  }
  for (const family of spec.ipv6 ? ([4, 6] as const) : ([4] as const)) {
    if (chosen.some(({ subnet }) => parseCidr(subnet)?.family === family)) continue;
    const subnet = freeSubnet(rangesOf(context, family), [...own, ...context.used]);
    if (subnet === undefined) throw subnetsExhausted();
    // A pool without a subnet may still say the rest: `--gateway` alone means nothing, and was refused.
    chosen.push({ subnet, gateway: firstAddress(subnet), range: '', auxAddresses: {} });
  }
  return chosen;
}

/** With IPv6 a range of the network's own, as RFC 4193 has it: nobody else can have the same. */
function rangesOf({ pools, id }: DefinitionContext, family: 4 | 6): readonly PoolRange[] {
  const ranges = pools.filter(({ base }) => base.includes(':') === (family === 6));
  if (family === 4 || ranges.length > 0) return ranges;
  // Ids of the cluster have all letters.
  const hex = [...id].map((digit) => (Number.parseInt(digit, 36) % 16).toString(16)).join('');
  const [a, b, c] = [hex.slice(0, 2), hex.slice(2, 6), hex.slice(6, 10)];
  return [{ base: `fd${a}:${b}:${c}::/64`, size: 64 }];
}

export function subnetsExhausted(): ShoalError {
  return new ShoalError(
    'resource-exhausted',
    'all predefined address pools have been fully subnetted',
  );
}

/** Its first address that is not taken by name. */
function firstOf({ subnet, auxAddresses }: AddressPool): string {
  const first = firstAddress(subnet);
  if (!Object.values(auxAddresses).includes(first)) return first;
  throw new ShoalError(
    'permission-denied',
    `auxiliary address ${first} is the gateway of ${subnet}: name another one with --gateway`,
  );
}

function overlap(cidr: Cidr, other: string): boolean {
  const parsed = parseCidr(other);
  return parsed !== undefined && cidrsOverlap(cidr, parsed);
}

function poolProblems({ subnet, gateway, range, auxAddresses }: AddressPool): string[] {
  const cidr = parseCidr(subnet);
  if (cidr === undefined) {
    if (subnet !== '') return [`invalid subnet ${subnet}: invalid CIDR block notation`];
    const extra = gateway || range || Object.values(auxAddresses)[0];
    return extra ? [`invalid subnet: ${extra} needs one: name it with --subnet`] : [];
  }
  const problems: string[] = [];
  if (cidr.address !== cidr.base) {
    problems.push(`invalid subnet ${subnet}: it should be ${formatCidr(cidr)}`);
  }
  const part = range === '' ? undefined : parseCidr(range);
  if (range !== '' && part === undefined) {
    problems.push(`invalid ip-range ${range}: invalid CIDR block notation`);
  } else if (part !== undefined) {
    const reason = rangeProblem(cidr, part);
    if (reason !== '') problems.push(`invalid ip-range ${range}: ${reason}`);
  }
  const addresses = [
    ...(gateway === '' ? [] : [[`gateway`, gateway] as const]),
    ...Object.values(auxAddresses).map((address) => ['auxiliary address', address] as const),
  ];
  for (const [what, address] of addresses) {
    const reason = addressProblem(cidr, address);
    if (reason !== '') problems.push(`invalid ${what} ${address}: ${reason}`);
  }
  return problems;
}

function rangeProblem(subnet: Cidr, range: Cidr): string {
  if (range.family !== subnet.family) return `parent subnet is an IPv${subnet.family} block`;
  if (range.prefix < subnet.prefix) {
    return `CIDR block is bigger than its parent subnet ${formatCidr(subnet)}`;
  }
  if (range.address !== range.base) return `it should be ${formatCidr(range)}`;
  if (!cidrsOverlap(subnet, range)) {
    return `parent subnet ${formatCidr(subnet)} doesn't contain ip-range`;
  }
  return '';
}

function addressProblem(subnet: Cidr, address: string): string {
  const ip = parseIp(address);
  if (ip === undefined) return 'invalid address';
  if (ip.family !== subnet.family) return `parent subnet is an IPv${subnet.family} block`;
  if (!cidrContains(subnet, ip)) {
    return `parent subnet ${formatCidr(subnet)} doesn't contain this address`;
  }
  return '';
}

import { ShoalError } from '../../../shared/errors.ts';
import { isId } from '../../../shared/ids.ts';
import type { AddressRanges } from '../../../shared/model/network/address-ranges.ts';
import {
  type Cidr,
  cidrContains,
  cidrsOverlap,
  formatCidr,
  parseCidr,
  parseIp,
  withoutPrefix,
} from '../../../shared/model/network/cidr.ts';
import { hiddenEgressSubnet } from '../model/internal-addresses.ts';
import { DEFAULT_POOLS, firstAddress, freeSubnet, type PoolRange } from './addresses.ts';
import { ETHERNET_MTU } from './mtu.ts';
import { BRIDGE_PREFIX, DEFAULT_BRIDGE } from './names.ts';
import { bridgeOptions, isOnParent, optionsWarning, parentOptions } from './options.ts';
import type { AddressPool, HostNetwork, HostNetworkSpec } from './types.ts';

/** IDs of the predefined networks. They are the same on every host. */
export const BRIDGE_ID = 'b1'.repeat(32);
const HOST_ID = 'b2'.repeat(32);
const NONE_ID = 'b3'.repeat(32);
export const HIDDEN_EGRESS_ID = 'b5'.repeat(32);
/** The ids of the networks that stand for the network modes `host` and `none`. */
export const MODE_NETWORK_IDS = { host: HOST_ID, none: NONE_ID } as const;

/** Network settings from daemon.json. */
export type NetworkSettings = Readonly<{
  /** The host's address on the `bridge` network in CIDR notation. If empty, one is chosen. */
  bridgeAddress: string;
  /** Address range for containers on the `bridge` network. If empty, the whole subnet is used. */
  bridgeRange: string;
  /** IPv6 subnet of the `bridge` network. If empty, it has no IPv6. */
  bridgeSubnet6: string;
  /** Driver options of the `bridge` network, in the same form as `--opt`. */
  bridgeOptions: Readonly<Record<string, string>>;
  /** Default driver options for user-defined bridge networks. */
  defaultOptions: Readonly<Record<string, string>>;
  /** Address pools for networks that do not specify a subnet. */
  pools: readonly PoolRange[];
  /** Replaces the address range `tasks` on this host. */
  taskPool?: string | undefined;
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

/**
 * Returns the networks `bridge`, `host` and `none`. `address` is the host's CIDR address on `bridge`, or empty if none
 * is chosen yet.
 */
export function predefinedNetworks(
  address: string,
  settings = NO_NETWORK_SETTINGS,
  mtu = ETHERNET_MTU,
): HostNetwork[] {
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
  // Report the same options as Docker, because tools read the bridge's name from them.
  const options = {
    'com.docker.network.bridge.default_bridge': 'true',
    'com.docker.network.bridge.enable_icc': 'true',
    'com.docker.network.bridge.enable_ip_masquerade': 'true',
    'com.docker.network.bridge.host_binding_ipv4': '0.0.0.0',
    'com.docker.network.bridge.name': DEFAULT_BRIDGE,
    'com.docker.network.driver.mtu': String(mtu),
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

/**
 * Hidden network that provides egress and published ports for containers that are only on cluster networks. Containers
 * cannot reach each other on it, and it is not listed in the API.
 */
const HIDDEN_EGRESS_NETWORK: Omit<HostNetwork, 'pools'> = {
  id: HIDDEN_EGRESS_ID,
  name: '',
  driver: 'bridge',
  createdAtMs: 0,
  labels: {},
  options: {
    'com.docker.network.bridge.name': `${BRIDGE_PREFIX}exit`,
    'com.docker.network.bridge.enable_icc': 'false',
    'com.docker.network.container_iface_prefix': 'exit',
  },
  internal: false,
  ipv6: false,
};

export function hiddenEgressNetwork(ranges: AddressRanges): HostNetwork {
  const subnet = hiddenEgressSubnet(ranges);
  const pools = [{ subnet, gateway: firstAddress(subnet), range: '', auxAddresses: {} }];
  return { ...HIDDEN_EGRESS_NETWORK, pools };
}

export function isHidden({ id }: Pick<HostNetwork, 'id'>): boolean {
  return id === HIDDEN_EGRESS_ID;
}

export function isPredefined({ id }: Pick<HostNetwork, 'id'>): boolean {
  return id === BRIDGE_ID || id === HOST_ID || id === NONE_ID;
}

/**
 * Reports whether a network is this host's copy of a network that the cluster defines but that each node creates
 * locally, such as a swarm-scoped bridge.
 */
export function isClusterScoped({ id }: Pick<HostNetwork, 'id'>): boolean {
  return isId(id);
}

/**
 * Applies the addresses and options of the config-only network in `configFrom`. Throws `not-found` if it does not
 * exist.
 */
export function applyConfigFrom(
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
  optionsWarning(whole); // Throws if the driver does not support an option.
  return whole;
}

/** Finds a network by ID, name or ID prefix. Throws `invalid-argument` if the prefix is ambiguous. */
export function findNetwork<T extends Pick<HostNetwork, 'id' | 'name'>>(
  networks: readonly T[],
  wanted: string,
): T | undefined {
  const exact =
    networks.find(({ id }) => id === wanted) ?? networks.find(({ name }) => name === wanted);
  if (exact !== undefined || wanted === '') return exact;
  const matching = networks.filter(({ id }) => id.startsWith(wanted));
  if (matching.length > 1) throw ambiguousError(wanted, matching.length);
  return matching[0];
}

export function ambiguousError(wanted: string, count: number): ShoalError {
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
  /** Subnets in use elsewhere on the host. They are never chosen automatically, but a user can request them. */
  used: readonly string[];
  /** Subnets that a network cannot have, even on request. */
  reserved: readonly string[];
}>;

/** Validates a new network and allocates its subnets. Throws ShoalError with Docker's message. */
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
  if (same !== undefined) throw nameTakenError(spec.name);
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
  const conflicting = networks.find(
    (network) =>
      bridgeName && !network.configOnly && bridgeOptions(network).bridgeName === bridgeName,
  );
  if (conflicting !== undefined) {
    throw new ShoalError(
      'permission-denied',
      `cannot create network ${id} (${bridgeName}): conflicts with network ${conflicting.id} (${bridgeName}): networks have same bridge name`,
    );
  }
  return { ...spec, id, createdAtMs: nowMs, pools: choosePools(spec, context) };
}

export function nameTakenError(name: string): ShoalError {
  return new ShoalError('already-exists', `network with name ${name} already exists`);
}

/** Returns the requested pools, plus a free one for each address family that has none. */
function choosePools(spec: HostNetworkSpec, context: DefinitionContext): AddressPool[] {
  const subnetsOf = ({ pools }: HostNetwork) => pools.map(({ subnet }) => subnet);
  const own = context.networks.flatMap(subnetsOf);
  const inUse = context.networks.filter(({ configOnly }) => !configOnly).flatMap(subnetsOf);
  const chosen: AddressPool[] = [];
  const requested = spec.pools.filter(({ subnet }) => subnet !== '');
  for (const pool of requested) {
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
    if (subnet === undefined) throw subnetsExhaustedError();
    // A gateway or an address range cannot have been requested for this pool, because validation rejects both without a
    // subnet.
    chosen.push({ subnet, gateway: firstAddress(subnet), range: '', auxAddresses: {} });
  }
  return chosen;
}

/**
 * Returns the address pools of a family. IPv6 defaults to a unique local prefix (RFC 4193) derived from the network ID.
 */
function rangesOf({ pools, id }: DefinitionContext, family: 4 | 6): readonly PoolRange[] {
  const ranges = pools.filter(({ base }) => base.includes(':') === (family === 6));
  if (family === 4 || ranges.length > 0) return ranges;
  // Cluster IDs are base 36, so map each digit to a hex digit.
  const hex = [...id].map((digit) => (Number.parseInt(digit, 36) % 16).toString(16)).join('');
  const [a, b, c] = [hex.slice(0, 2), hex.slice(2, 6), hex.slice(6, 10)];
  return [{ base: `fd${a}:${b}:${c}::/64`, size: 64 }];
}

export function subnetsExhaustedError(): ShoalError {
  return new ShoalError(
    'resource-exhausted',
    'all predefined address pools have been fully subnetted',
  );
}

/** Returns the subnet's first address as the gateway. Throws if that is an auxiliary address. */
function firstOf({ subnet, auxAddresses }: AddressPool): string {
  const first = firstAddress(subnet);
  if (!Object.values(auxAddresses).includes(first)) return first;
  throw new ShoalError(
    'permission-denied',
    `auxiliary address ${first} is the gateway of ${subnet}: specify a different gateway with --gateway`,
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
    return extra ? [`invalid subnet: ${extra} requires a subnet: specify one with --subnet`] : [];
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

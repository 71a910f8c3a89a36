import type { Host } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { cidrsOverlap, formatCidr, parseCidr } from '../../../shared/model/network/cidr.ts';
import { isEncrypted, MTU_OPTION } from '../../../shared/model/network/network-options.ts';
import { WIREGUARD_OVERHEAD_BYTES } from './encryption.ts';
import type { LocalTask } from './types.ts';

/** A container's link in a network's namespace. `counted` enables traffic counters for it. */
export type LocalLink = Readonly<{
  taskId: string;
  serviceId?: string;
  address: string;
  address6?: string | undefined;
  link: string;
  counted: boolean;
  /** The task's other interfaces. */
  others?: readonly OtherInterface[];
  /** Set if the task must not open connections through this link. */
  isInboundOnly?: boolean;
  /** See `LocalTask.diverted`. */
  diverted?: readonly string[] | undefined;
}>;

export type OtherInterface = Readonly<{
  address: string;
  address6?: string | undefined;
  subnets: readonly string[];
  subnets6?: readonly string[];
}>;

/** A container's direct link to the host, with its address from the host-local egress pool. */
export type EgressLink = Readonly<{ taskId: string; address: string; counted: boolean }>;

/** A host-mode port, which forwards `published` on this host to `address`:`target`. */
export type HostPort = Readonly<{
  /** The network that `address` and `address6` belong to. */
  networkId: string;
  protocol: string;
  published: number;
  address: string;
  address6?: string | undefined;
  target: number;
  /**
   * Set if the port is published on one IPv4 address, in the form `80 . 127.0.0.1`. `published` is then the transit port,
   * which identifies the port on the link to the network's namespace.
   */
  binding?: string;
}>;

/** An attached task and its source addresses. */
export type AttachedTask = Readonly<{
  task: LocalTask;
  addresses: readonly Readonly<{
    networkId: string;
    address: string;
    address6?: string | undefined;
  }>[];
}>;

/** Subnets of a network, in canonical form. */
export function subnetsOf(network: Network, version: 4 | 6 = 4): string[] {
  return network.ipam.flatMap(({ subnet }) => {
    const cidr = parseCidr(subnet);
    return cidr?.family === version ? [formatCidr(cidr)] : [];
  });
}

export function hasIpv6(network: Network): boolean {
  return subnetsOf(network, 6).length > 0;
}

/** Removes subnets that are contained in another one, because an nftables interval set does not allow overlaps. */
export function disjoint(subnets: Iterable<string>): string[] {
  const cidrs = [...new Set(subnets)].flatMap((subnet) => parseCidr(subnet) ?? []);
  // Sort the largest first. If two subnets overlap, one contains the other.
  cidrs.sort((a, b) => a.prefix - b.prefix);
  return cidrs
    .filter((cidr, index) => !cidrs.slice(0, index).some((wider) => cidrsOverlap(wider, cidr)))
    .map(formatCidr);
}

/** Returns a network's MTU, which is the cluster's MTU or the driver option if that is smaller. */
export function networkMtu(network: Network, clusterMtu: number): number {
  const carried = isEncryptedNetwork(network) ? clusterMtu - WIREGUARD_OVERHEAD_BYTES : clusterMtu;
  // With IPv6, never go below IPv6's minimum MTU, because the kernel would disable IPv6 on the link. If that MTU is too
  // large for the underlay, the hosts fragment the VXLAN packets.
  const maxMtu = hasIpv6(network) ? Math.max(carried, MIN_IPV6_MTU) : carried;
  const requested = Number(network.spec?.driverOptions[MTU_OPTION] ?? Number.NaN);
  return Number.isInteger(requested) && requested >= MIN_MTU ? Math.min(requested, maxMtu) : maxMtu;
}

export function isEncryptedNetwork({ spec }: Network): boolean {
  return isEncrypted(spec?.driverOptions);
}

/** Every IPv4 host accepts packets of 576 bytes (RFC 791). A smaller MTU is treated as invalid. */
const MIN_MTU = 576;
export const MIN_IPV6_MTU = 1280;
/** The Ethernet MTU minus 50 bytes for VXLAN over IPv4. */
const DEFAULT_MTU = 1450;

/** Returns the smallest overlay MTU of all hosts, because larger packets would not reach some of them. */
export function clusterMtu(hosts: Iterable<Pick<Host, 'overlayMtu'>>): number {
  let mtu = Number.POSITIVE_INFINITY;
  for (const { overlayMtu } of hosts) if (overlayMtu >= MIN_MTU) mtu = Math.min(mtu, overlayMtu);
  return Number.isFinite(mtu) ? mtu : DEFAULT_MTU;
}

/**
 * Reports whether the data plane can set up a network, which requires that the managers have allocated its VNI and
 * subnet.
 */
export function isAllocated(network: Network): boolean {
  return network.vni > 0 && subnetsOf(network).length > 0;
}

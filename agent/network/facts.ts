import type { Host } from '../../shared/gen/shoal/v1/dispatcher.ts';
import type { Network } from '../../shared/gen/shoal/v1/objects.ts';
import { cidrsOverlap, formatCidr, parseCidr } from '../../shared/model/cidr.ts';
import { isEncrypted, MTU_OPTION } from '../../shared/model/network-options.ts';
import { WIREGUARD_OVERHEAD_BYTES } from './encryption.ts';
import type { LocalTask } from './types.ts';

/** A container's link in the namespace of one network; what clients do with it may be counted. */
export type LocalLink = Readonly<{
  taskId: string;
  serviceId?: string;
  address: string;
  address6?: string | undefined;
  link: string;
  counted: boolean;
  /** The task's other interfaces. */
  others?: readonly OtherInterface[];
}>;

export type OtherInterface = Readonly<{
  address: string;
  address6?: string | undefined;
  subnets: readonly string[];
  subnets6?: readonly string[];
}>;

/** A container without networks: its address of this host's own pool. */
export type EgressLink = Readonly<{ taskId: string; address: string; counted: boolean }>;

/** A host-mode port: `published` on this host leads to `address`:`target`. */
export type HostPort = Readonly<{
  /** Network of the addresses. */
  networkId: string;
  protocol: string;
  published: number;
  address: string;
  address6?: string | undefined;
  target: number;
}>;

/** A wired task with the addresses it sends from. */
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

/** The subnets without those that lie in another one: an interval set takes no overlaps. */
export function disjoint(subnets: Iterable<string>): string[] {
  const cidrs = [...new Set(subnets)].flatMap((subnet) => parseCidr(subnet) ?? []);
  // The widest first: of two that overlap one contains the other.
  cidrs.sort((a, b) => a.prefix - b.prefix);
  return cidrs
    .filter((cidr, index) => !cidrs.slice(0, index).some((wider) => cidrsOverlap(wider, cidr)))
    .map(formatCidr);
}

/** MTU of a network: the cluster's, or what its driver option asks for when that is less. */
export function networkMtu(network: Network, clusterMtu: number): number {
  const carried = isEncryptedNetwork(network) ? clusterMtu - WIREGUARD_OVERHEAD_BYTES : clusterMtu;
  // The kernel disables IPv6 on a link with a smaller MTU. The hosts fragment the VXLAN packets instead.
  const most = hasIpv6(network) ? Math.max(carried, MIN_IPV6_MTU) : carried;
  const asked = Number(network.spec?.driverOptions[MTU_OPTION] ?? Number.NaN);
  return Number.isInteger(asked) && asked >= MIN_MTU ? Math.min(asked, most) : most;
}

export function isEncryptedNetwork({ spec }: Network): boolean {
  return isEncrypted(spec?.driverOptions);
}

/** Every IPv4 host can take packets of 576 bytes (RFC 791); below it something is misread. */
const MIN_MTU = 576;
export const MIN_IPV6_MTU = 1280;
/** Of Ethernet, less VXLAN's 50 bytes over IPv4. */
const DEFAULT_MTU = 1450;

/** The largest inner packet that all hosts carry: a larger one would be lost on its way to some. */
export function clusterMtu(hosts: Iterable<Pick<Host, 'overlayMtu'>>): number {
  let mtu = Number.POSITIVE_INFINITY;
  for (const { overlayMtu } of hosts) if (overlayMtu >= MIN_MTU) mtu = Math.min(mtu, overlayMtu);
  return Number.isFinite(mtu) ? mtu : DEFAULT_MTU;
}

/** Whether this network is wired by us: an overlay that the managers have given its number and subnet. */
export function isWirable(network: Network): boolean {
  return network.vni > 0 && subnetsOf(network).length > 0;
}

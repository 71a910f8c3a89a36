import type { Cluster } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  DEFAULT_ADDRESS_POOLS,
  DEFAULT_SUBNET_SIZE,
} from '../../../shared/model/cluster/cluster-spec.ts';
import {
  type Cidr,
  type IpAddress,
  parseCidr,
  parseIp,
} from '../../../shared/model/network/cidr.ts';
import { destinationsOf } from '../../../shared/model/network/host-routes.ts';
import type { ReadView } from '../../store/types.ts';
import { chooseSubnet } from './ipam.ts';

/** The cluster's address pools, and the host addresses that a new subnet must not shadow. */
export type AllocationContext = Readonly<{
  cluster: Cluster | undefined;
  hostAddresses: readonly IpAddress[];
  /** Routes and DNS servers of the nodes. A new subnet overlaps them only if no other subnet is free. */
  hostRoutes: readonly Cidr[];
}>;

export function allocationContext(view: ReadView): AllocationContext {
  // Use sets, because most nodes have the same routes and only one address.
  const addresses = new Set<string>();
  const routes = new Set<string>();
  const dnsServers = new Set<string>();
  for (const { status, description } of view.all('node')) {
    addresses.add(status?.address ?? '').add(description?.dataPathAddress ?? '');
    for (const route of description?.routes ?? []) routes.add(route);
    for (const server of description?.dnsServers ?? []) dnsServers.add(server);
  }
  const destinations = destinationsOf({ routes: [...routes], dnsServers: [...dnsServers] });
  return {
    cluster: view.cluster(),
    hostAddresses: [...addresses].flatMap((text) => parseIp(text) ?? []),
    hostRoutes: destinations.map(({ cidr }) => cidr),
  };
}

/** Returns the cluster's default address pools, and the prefix length of a network's first subnet. */
export function defaultPools(cluster: Cluster | undefined): {
  texts: readonly string[];
  prefix: number;
} {
  const given = cluster?.defaultAddressPools ?? [];
  return {
    texts: given.length > 0 ? given : DEFAULT_ADDRESS_POOLS,
    prefix: cluster?.subnetSize || DEFAULT_SUBNET_SIZE,
  };
}

/** Returns the next subnet after `after` in the default address pools that contains no host and overlaps none of `taken`. */
export function freeSubnet(
  { cluster, hostAddresses }: AllocationContext,
  prefix: number,
  taken: readonly Cidr[],
  after: Cidr | undefined,
): Cidr | undefined {
  const pools = defaultPools(cluster).texts.flatMap((text) => parseCidr(text) ?? []);
  return chooseSubnet({ pools, prefix, taken, avoid: hostAddresses, after });
}

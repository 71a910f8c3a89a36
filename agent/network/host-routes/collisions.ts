import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  type AddressRanges,
  collisions,
  type RangeName,
} from '../../../shared/model/network/address-ranges.ts';
import { formatCidr, subnetsOverlap } from '../../../shared/model/network/cidr.ts';
import { destinationsOf, type HostRoutes } from '../../../shared/model/network/host-routes.ts';
import { isOwnBridge } from '../bridge/names.ts';
import { MESH_LINK, REPLICATION_LINK_PREFIX } from '../model/names.ts';

export type AddressUsage = Readonly<{
  /** Undefined if the host is not in a cluster. */
  ranges: AddressRanges | undefined;
  /** The host's links, each with its addresses in CIDR notation. */
  links: ReadonlyMap<string, readonly string[]>;
  overlays: readonly Network[];
}>;

const MAX_COLLISIONS = 5;
/** A wider route summarizes a whole site, in which the user may have reserved a subnet for containers. */
const MIN_SITE_PREFIX = 16;

/**
 * Describes the addresses that Shoal uses on a host, and that overlap the host's routes or DNS servers. The messages
 * name no network, because every role can read the problems of nodes.
 */
export function addressCollisions(usage: AddressUsage, host: HostRoutes): string[] {
  const { ranges, links, overlays } = usage;
  const bridges = [...links].flatMap(([link, addresses]) => (isOwnBridge(link) ? addresses : []));
  // A DNS server can listen on the host's own address on a bridge.
  const dnsServers = host.dnsServers.filter(
    (ip) => !bridges.some((own) => own.startsWith(`${ip}/`)),
  );
  const around = { routes: host.routes, dnsServers };
  const overlapping = (subnet: string) =>
    destinationsOf(around).flatMap(({ cidr, label }) =>
      cidr.prefix >= MIN_SITE_PREFIX && subnetsOverlap(formatCidr(cidr), subnet) ? label : [],
    );
  const found = [
    ...usedRanges([...links.keys()]).flatMap((name) => {
      const range = ranges?.[name];
      if (range === undefined) return [];
      return [
        [
          `the address range ${name}=${range}`,
          collisions(name, range, { ...host, dnsServers }),
        ] as const,
      ];
    }),
    ...bridges
      .filter((address) => !/^(fe80:|169\.254\.)/.test(address))
      .map((address) => [`the bridge at ${address}`, overlapping(address)] as const),
    ...overlays
      .flatMap(chosenSubnets)
      .map((subnet) => [`the overlay subnet ${subnet}`, overlapping(subnet)] as const),
  ];
  return found
    .flatMap(([what, [label]]) => (label === undefined ? [] : `${what} overlaps the ${label}`))
    .slice(0, MAX_COLLISIONS);
}

function usedRanges(links: readonly string[]): RangeName[] {
  const names: RangeName[] = ['tasks', 'internal', 'ipv6'];
  if (links.includes(MESH_LINK)) names.push('mesh');
  if (links.some((link) => link.startsWith(REPLICATION_LINK_PREFIX))) names.push('replication');
  return names;
}

/** Returns the subnets that Shoal has chosen for a network. The ingress network hides no address, so it has none. */
function chosenSubnets({ spec, ipam }: Network): string[] {
  if (spec?.ingress) return [];
  const requested = spec?.ipam.map(({ subnet }) => subnet) ?? [];
  return ipam.flatMap(({ subnet }) =>
    requested.some((each) => subnetsOverlap(each, subnet)) ? [] : subnet,
  );
}

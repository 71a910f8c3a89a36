import type { NodeDescription } from '../../gen/shoal/v1/objects.ts';
import { type Cidr, cidrsOverlap, parseCidr } from './cidr.ts';

/**
 * A host's routes and DNS servers. A container cannot reach a route or server that overlaps the subnet of one of the
 * container's networks.
 */
export type HostRoutes = Readonly<
  Pick<NodeDescription, 'routes' | 'dnsServers'> & {
    /** The addresses at which other nodes reach the host. Behind NAT, no route of the host covers them. */
    advertised?: readonly string[];
  }
>;
export type NamedHostRoutes = HostRoutes & Readonly<{ hostname: string }>;

const MAX_LISTED = 3;

/** Returns the routes, DNS servers and advertised addresses as subnets, each with a label for messages. */
export function destinationsOf({
  routes,
  dnsServers,
  advertised = [],
}: HostRoutes): Readonly<{ cidr: Cidr; label: string }>[] {
  const single = (kind: string) => (ip: string) =>
    [`${ip}/${ip.includes(':') ? 128 : 32}`, `${kind} ${ip}`] as const;
  const labelled = [
    ...routes.map((route) => [route, `route ${route}`] as const),
    ...dnsServers.map(single('DNS server')),
    ...advertised.map(single('advertised address')),
  ];
  return labelled.flatMap(([text, label]) => {
    const cidr = parseCidr(text);
    return cidr === undefined ? [] : [{ cidr, label }];
  });
}

/** Returns a warning for each subnet of a network that overlaps a route or DNS server of one of the hosts. */
export function overlapWarnings(
  network: string,
  subnets: readonly string[],
  hosts: readonly NamedHostRoutes[],
): string[] {
  return subnets.flatMap((subnet) => {
    const own = parseCidr(subnet);
    if (own === undefined) return [];
    const found = hosts.flatMap((host) =>
      destinationsOf(host)
        .filter(({ cidr }) => cidrsOverlap(cidr, own))
        .map(({ label }) => `${label} of node ${host.hostname}`),
    );
    const all = [...new Set(found)];
    if (all.length === 0) return [];
    const more = all.length > MAX_LISTED ? ` and ${all.length - MAX_LISTED} more` : '';
    const listed = all.slice(0, MAX_LISTED).join(', ') + more;
    return [
      `subnet ${subnet} of network ${network} overlaps ${listed}: containers on this network cannot reach other machines in that subnet`,
    ];
  });
}

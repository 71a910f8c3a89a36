import type { Node, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { routesOfSpec } from '../../../../shared/model/http/service-routes.ts';
import { canonicalHostAddress } from '../../../../shared/model/network/port-address.ts';

const MAX_LISTED_ADDRESSES = 3;

/** The addresses that DNS has for a host name. */
export type ResolvedName = Readonly<{ name: string; addresses: readonly string[] }>;

/**
 * Returns the host names that a change adds and that DNS can resolve. Known names are omitted, so that a name behind a
 * CDN causes a warning only once.
 */
export function addedHostNames(spec: ServiceSpec | undefined, before?: ServiceSpec): string[] {
  const namesOf = (of?: ServiceSpec) => new Set(routesOfSpec(of).flatMap(({ hosts }) => hosts));
  const known = namesOf(before);
  return [...namesOf(spec)].filter((name) => !known.has(name) && isDnsName(name));
}

/** Reports whether DNS can resolve the host name of a route. */
export function isDnsName(name: string): boolean {
  return (
    name.includes('.') &&
    !/^\*|\.(localhost|local)$/.test(name) &&
    canonicalHostAddress(name) === undefined
  );
}

/**
 * Returns a warning for each name that does not lead to the nodes. If the cluster has a load balancer, any address can
 * be the right one.
 */
export function hostNameWarnings(
  names: readonly ResolvedName[],
  nodes: readonly Node[],
  hasLoadBalancer: boolean,
  floating: readonly string[] = [],
): string[] {
  const own = new Set([
    ...floating,
    ...nodes.flatMap(({ status, description }) => [
      status?.address,
      ...(description?.inventory?.addresses ?? []),
    ]),
  ]);
  return names.flatMap(({ name, addresses }) => {
    if (addresses.length === 0)
      return `host name ${name} has no address in DNS: add an A or AAAA record with ${floating[0] ?? 'the address of a node'}`;
    const foreign = addresses.filter((address) => !own.has(canonicalHostAddress(address)));
    if (foreign.length === 0 || hasLoadBalancer) return [];
    const also = foreign.length < addresses.length ? 'also ' : '';
    return `host name ${name} ${also}resolves to ${foreign.slice(0, MAX_LISTED_ADDRESSES).join(', ')}, which no node has: correct its DNS record, unless a load balancer, CDN or NAT forwards that address to the cluster`;
  });
}

import { closeSync, existsSync, openSync, readSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import type { Network } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { AddressRanges } from '../../../../shared/model/network/address-ranges.ts';
import type { HostRoutes } from '../../../../shared/model/network/host-routes.ts';
import { hostDnsServers } from '../../dns/io/host-resolvers.ts';
import { addressCollisions } from '../collisions.ts';
import { parseRoutes } from '../route-tables.ts';

/** Maximum amount to read from a routing table. A host that takes part in BGP can have a million routes. */
const MAX_TABLE_BYTES = 64 * 1024;

/** Reads the routes and DNS servers of this host. */
export async function hostRoutes(): Promise<HostRoutes> {
  return {
    routes: parseRoutes(head('/proc/self/net/route'), head('/proc/self/net/ipv6_route')),
    dnsServers: hostDnsServers(),
  };
}

/** Describes the collisions between this host's routes and the addresses that Shoal uses on it. */
export function hostCollisions(
  ranges: AddressRanges | undefined,
  overlays: readonly Network[],
  routes: HostRoutes,
): string[] {
  const links = new Map(
    Object.entries(networkInterfaces()).map(([link, addresses = []]) => [
      link,
      addresses.flatMap(({ cidr }) => cidr ?? []),
    ]),
  );
  return addressCollisions({ ranges, links, overlays }, routes);
}

function head(path: string): string {
  if (!existsSync(path)) return ''; // A kernel without IPv6 has no /proc/net/ipv6_route.
  const buffer = Buffer.allocUnsafe(MAX_TABLE_BYTES);
  const file = openSync(path, 'r');
  try {
    let length = 0;
    for (let count = -1; count !== 0; length += count) {
      count = readSync(file, buffer, length, buffer.length - length, null);
    }
    return buffer.toString('latin1', 0, length);
  } finally {
    closeSync(file);
  }
}

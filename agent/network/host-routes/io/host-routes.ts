import { closeSync, existsSync, openSync, readSync } from 'node:fs';
import type { HostRoutes } from '../../../../shared/model/network/host-routes.ts';
import { hostResolvers } from '../../dns/io/host-resolvers.ts';
import { parseResolvConf } from '../../dns/resolv-conf.ts';
import { parseRoutes } from '../route-tables.ts';

/** Maximum amount to read from a routing table. A host that takes part in BGP can have a million routes. */
const MAX_TABLE_BYTES = 64 * 1024;

/** Reads the routes and DNS servers of this host. */
export async function hostRoutes(): Promise<HostRoutes> {
  const { resolvConf, upstreamResolvConf } = hostResolvers();
  return {
    routes: parseRoutes(head('/proc/self/net/route'), head('/proc/self/net/ipv6_route')),
    dnsServers: [...parseResolvConf(upstreamResolvConf || resolvConf).nameservers],
  };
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

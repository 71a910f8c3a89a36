import { formatCidr } from '../../../shared/model/network/cidr.ts';
import { isOwnBridge } from '../bridge/names.ts';
import {
  HOST_LINK_PREFIX,
  MESH_FALLBACK_METRIC,
  MESH_LINK,
  REPLICATION_LINK_PREFIX,
} from '../model/names.ts';

/**
 * Routes with a shorter prefix are treated as default routes. For example, VPN clients split the default route into two
 * /1 routes.
 */
const MIN_PREFIX = 8;
const MAX_ROUTES = 128;
const OWN_LINKS = [HOST_LINK_PREFIX, MESH_LINK, REPLICATION_LINK_PREFIX];

/**
 * Returns the destinations in the texts of /proc/net/route and /proc/net/ipv6_route, without default routes, routes for
 * all link-local or multicast addresses, single IPv6 addresses, and Shoal's own routes.
 */
export function parseRoutes(ipv4: string, ipv6: string): string[] {
  const found = [
    ...ipv4.matchAll(/^(\S+)\t([\dA-F]{8})(?:\t\S+){4}\t(\S+)\t([\dA-F]{8})\t/gm).map((match) => {
      const [, link = '', address = '', metric, mask = ''] = match;
      const isFallback = link === '*' && Number(metric) === MESH_FALLBACK_METRIC;
      const prefix = littleEndian(mask).toString(2).replaceAll('0', '').length;
      return {
        link: isFallback ? MESH_LINK : link,
        family: 4 as const,
        base: littleEndian(address),
        prefix,
      };
    }),
    ...ipv6.matchAll(/^([\da-f]{32}) ([0-7][\da-f])(?: \S+){7} +(\S+)$/gm).map((match) => {
      const [, address, prefix = '', link = ''] = match;
      const base = BigInt(`0x${address}`);
      return { link, family: 6 as const, base, prefix: Number.parseInt(prefix, 16) };
    }),
  ];
  const routes = found
    .filter(({ link }) => !isOwnLink(link))
    .filter(({ prefix }) => prefix >= MIN_PREFIX)
    .map(formatCidr)
    .filter((route) => !/^(169\.254\.0\.0\/16|fe80:|ff[\da-f]{2}:)/.test(route));
  return [...new Set(routes)].slice(0, MAX_ROUTES);
}

/** Reports whether Shoal has created a link. */
export function isOwnLink(link: string): boolean {
  return OWN_LINKS.some((own) => link.startsWith(own)) || isOwnBridge(link);
}

function littleEndian(hex: string): bigint {
  return BigInt(`0x${(hex.match(/../g) ?? []).reverse().join('')}`);
}

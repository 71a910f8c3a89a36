import { formatCidr } from '../../../shared/model/network/cidr.ts';
import { isOwnBridge } from '../bridge/names.ts';
import { HOST_LINK_PREFIX } from '../model/names.ts';

/**
 * Routes with a shorter prefix are treated as default routes. For example, VPN clients split the default route into two
 * /1 routes.
 */
const MIN_PREFIX = 8;
const MAX_ROUTES = 128;

/**
 * Returns the destinations in the texts of /proc/net/route and /proc/net/ipv6_route, without default routes, link-local and
 * multicast routes, single IPv6 addresses, and the routes of Shoal's own links.
 */
export function parseRoutes(ipv4: string, ipv6: string): string[] {
  const found = [
    ...ipv4.matchAll(/^(\S+)\t([\dA-F]{8})(?:\t\S+){5}\t([\dA-F]{8})\t/gm).map((match) => {
      const [, link = '', address = '', mask = ''] = match;
      const prefix = littleEndian(mask).toString(2).replaceAll('0', '').length;
      return { link, family: 4 as const, base: littleEndian(address), prefix };
    }),
    ...ipv6.matchAll(/^([\da-f]{32}) ([0-7][\da-f])(?: \S+){7} +(\S+)$/gm).map((match) => {
      const [, address, prefix = '', link = ''] = match;
      const base = BigInt(`0x${address}`);
      return { link, family: 6 as const, base, prefix: Number.parseInt(prefix, 16) };
    }),
  ];
  const routes = found
    .filter(({ link }) => !link.startsWith(HOST_LINK_PREFIX) && !isOwnBridge(link))
    .filter(({ prefix }) => prefix >= MIN_PREFIX)
    .map(formatCidr)
    .filter((route) => !/^(169\.254\.|fe80:|ff[\da-f]{2}:)/.test(route));
  return [...new Set(routes)].slice(0, MAX_ROUTES);
}

function littleEndian(hex: string): bigint {
  return BigInt(`0x${(hex.match(/../g) ?? []).reverse().join('')}`);
}

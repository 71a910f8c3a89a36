import { MIN_IPV6_MTU } from '../model/facts.ts';
import type { HostState } from './links.ts';

/** The largest default MTU of a bridge. Jumbo frames end at the edge of a site, so they need an option. */
export const ETHERNET_MTU = 1500;

/**
 * Returns the MTU of a bridge whose network has no MTU option, which is that of the host's default route. A bridge keeps
 * its MTU while it has containers, because it silently drops the packets that are too large for one of them.
 */
export function defaultMtu(state: HostState, bridge: string, hasIpv6: boolean): number {
  const found = state.bridges.get(bridge);
  // A port with a smaller MTU would lower the MTU of a bridge that Shoal has not created.
  if (found?.networkId === '') return ETHERNET_MTU;
  if (found !== undefined && state.links.some((link) => link.bridge === bridge))
    return Math.min(found.mtu, ETHERNET_MTU);
  return Math.max(Math.min(state.mtu, ETHERNET_MTU), hasIpv6 ? MIN_IPV6_MTU : 0);
}

import type { Network, NetworkAttachment } from '../../gen/shoal/v1/objects.ts';
import { parseCidr } from './cidr.ts';

/**
 * Reports whether a copy of a network is outdated, because it lacks the subnet of an attachment's IPv4 address. Returns
 * false if there is no such copy or address.
 */
export function lacksSubnetOf(
  network: Network | undefined,
  { addresses }: NetworkAttachment,
): boolean {
  const address = parseCidr(addresses[0] ?? '');
  if (network === undefined || address === undefined) return false;
  return !network.ipam.some(({ subnet }) => parseCidr(subnet)?.base === address.base);
}

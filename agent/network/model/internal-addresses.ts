// The layout of the address ranges `internal` and `ipv6`. The comments show the addresses in the default ranges.

import {
  type AddressRanges,
  addressInRange,
} from '../../../shared/model/network/address-ranges.ts';

/** The addresses on the links between the host and the namespaces of overlay networks, for one address family. */
export type LinkAddresses = Readonly<{
  /** The address at which the namespaces reach the host. It is assigned to the host's `lo`. 169.254.64.1. */
  hostInner: string;
  /**
   * The address at which the host reaches a namespace. All namespaces can use the same address, because each route on
   * the host also specifies the device. 169.254.64.2.
   */
  networkInner: string;
  /** The address of the HTTP proxy. All hosts use the same one, because replies are routed by mark. 169.254.64.3. */
  proxy: string;
  /** The addresses that represent whole networks on the host. 169.254.96.0/19. */
  natRange: string;
}>;

export function linkAddresses(ranges: AddressRanges, version: 4 | 6): LinkAddresses {
  // The first /64 of the IPv6 range would belong to the network with VXLAN ID 0, which does not exist.
  const at = (offset: number) =>
    addressInRange(version === 4 ? ranges.internal : ranges.ipv6, offset);
  const natRange = version === 4 ? `${at(0x2000)}/19` : `${at(0x1_0000)}/112`;
  return { hostInner: at(1), networkInner: at(2), proxy: at(3), natRange };
}

/** Returns the subnet of the hidden bridge for standalone containers on overlay networks. 169.254.72.0/21. */
export function hiddenEgressSubnet({ internal }: AddressRanges): string {
  return `${addressInRange(internal, 0x800)}/21`;
}

import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  type AddressRanges,
  DEFAULT_RANGES,
} from '../../../shared/model/network/address-ranges.ts';
import { formatIp, parseIp } from '../../../shared/model/network/cidr.ts';
import { hasIpv6 } from './facts.ts';
import { type LinkAddresses, linkAddresses } from './internal-addresses.ts';
import { isIpv4 } from './names.ts';

/** The addresses and the `ip` and nftables syntax that differ between IPv4 and IPv6. */
export type Family = LinkAddresses &
  Readonly<{
    version: 4 | 6;
    /** The nftables table family, and the prefix of address expressions in rules. */
    ip: 'ip' | 'ip6';
    addressType: 'ipv4_addr' | 'ipv6_addr';
    /** Expression for the transport protocol. In IPv6, it can follow extension headers. */
    protocol: 'ip protocol' | 'meta l4proto';
    icmp: 'icmp' | 'icmpv6';
    loopback: '127.0.0.0/8' | '::1';
    /**
     * Rule expression that matches packets addressed to this host. It excludes ::1, which the kernel never routes through
     * another link. `localhost` clients would otherwise hang instead of falling back to 127.0.0.1.
     */
    toThisHost: string;
    /** Prefix length of a single address. */
    bits: 32 | 128;
    /** Destination of the default route, as written in the keys of `NamespaceState.routes`. */
    anywhere: 'default' | '::/0';
    /** Prefix for `ip rule` commands, which need `-6` for IPv6. */
    rulePrefix: '' | '-6 ';
  }>;

/** IPv4 with the default ranges. Take its addresses from `familiesIn`. */
export const IPV4: Family = {
  version: 4,
  ip: 'ip',
  addressType: 'ipv4_addr',
  protocol: 'ip protocol',
  icmp: 'icmp',
  loopback: '127.0.0.0/8',
  ...addressesOf(DEFAULT_RANGES, 4),
  bits: 32,
  anywhere: 'default',
  rulePrefix: '',
};

/** IPv6 with the default ranges. Take its addresses from `familiesIn`. */
export const IPV6: Family = {
  version: 6,
  ip: 'ip6',
  addressType: 'ipv6_addr',
  protocol: 'meta l4proto',
  icmp: 'icmpv6',
  loopback: '::1',
  ...addressesOf(DEFAULT_RANGES, 6),
  bits: 128,
  anywhere: '::/0',
  rulePrefix: '-6 ',
};

/** IPv4 and IPv6, with the addresses of one cluster. */
export type Families = readonly [Family, Family];

export function familiesIn(ranges: AddressRanges): Families {
  return [
    { ...IPV4, ...addressesOf(ranges, 4) },
    { ...IPV6, ...addressesOf(ranges, 6) },
  ];
}

export function familiesOf(network: Network, families: Families): readonly Family[] {
  return hasIpv6(network) ? families : [families[0]];
}

function addressesOf(ranges: AddressRanges, version: 4 | 6) {
  const addresses = linkAddresses(ranges, version);
  const { hostInner } = addresses;
  const others = version === 4 ? `ip daddr != ${hostInner}` : `ip6 daddr != { ::1, ${hostInner} }`;
  return { ...addresses, toThisHost: `${others} fib daddr type local` };
}

/** Returns the address in the given family, or an empty string if there is none. */
export function addressIn({ version }: Family, { address, address6 = '' }: Addressed): string {
  if (version === 4) return isIpv4(address) ? address : '';
  return address6 !== '' && parseIp(address6)?.family === 6 ? address6 : '';
}

export type Addressed = Readonly<{ address: string; address6?: string | undefined }>;

/**
 * Returns the next hop for a peer on the VXLAN device. It is the underlay address, or a link-local form of it for IPv6.
 */
export function nextHop({ version }: Family, underlay: string): string {
  const ip = parseIp(underlay);
  if (version === 4 || ip === undefined) return underlay;
  return formatIp({ family: 6, value: (0xfe80n << 112n) | ip.value });
}

import {
  bitsOf,
  type Cidr,
  cidrContains,
  cidrsOverlap,
  formatCidr,
  formatIp,
  type IpAddress,
  parseCidr,
  parseIp,
} from '../../../shared/model/network/cidr.ts';
import type { AddressPool } from './types.ts';

/**
 * An address pool for networks that do not specify a subnet. `base` is split into subnets with prefix length `size`.
 */
export type PoolRange = Readonly<{ base: string; size: number }>;

/** Docker's default address pools, in Docker's order. */
export const DEFAULT_POOLS: readonly PoolRange[] = [
  { base: '172.17.0.0/16', size: 16 },
  { base: '172.18.0.0/15', size: 16 },
  { base: '172.20.0.0/14', size: 16 },
  { base: '172.24.0.0/13', size: 16 },
  { base: '192.168.0.0/16', size: 20 },
];

/** Returns the first subnet in `ranges` that overlaps none of `used`, or undefined if all are taken. */
export function freeSubnet(
  ranges: readonly PoolRange[],
  used: readonly string[],
): string | undefined {
  const taken = used.flatMap((subnet) => parseCidr(subnet) ?? []);
  for (const { base, size } of ranges) {
    const range = parseCidr(base);
    if (range === undefined) continue;
    const step = 1n << BigInt(bitsOf(range.family) - size);
    const end = range.base + (1n << BigInt(bitsOf(range.family) - range.prefix));
    let at = range.base;
    while (at < end) {
      const subnet: Cidr = { family: range.family, prefix: size, base: at, address: at };
      const wall = taken.find((other) => cidrsOverlap(other, subnet));
      if (wall === undefined) return formatCidr(subnet);
      // Skip past the whole conflicting subnet, because a single route can cover the entire address pool.
      const after = wall.base + (1n << BigInt(bitsOf(wall.family) - wall.prefix));
      at = after > at + step ? after : at + step;
    }
  }
  return undefined;
}

/** Returns a subnet's first host address, which is the default gateway. */
export function firstAddress(subnet: string): string {
  const cidr = parseCidr(subnet);
  if (cidr === undefined) throw new RangeError(`invalid subnet "${subnet}"`);
  return formatIp({ family: cidr.family, value: cidr.base + 1n });
}

/** Returns the first address that is available for a container, or undefined if the pool is exhausted. */
export function freeAddress(pool: AddressPool, taken: ReadonlySet<string>): string | undefined {
  const subnet = parseCidr(pool.subnet);
  const range = parseCidr(pool.range || pool.subnet);
  if (subnet === undefined || range === undefined) return undefined;
  const reserved = new Set([pool.gateway, ...Object.values(pool.auxAddresses)]);
  const end = range.base + (1n << BigInt(bitsOf(range.family) - range.prefix));
  for (let value = range.base; value < end; value++) {
    const ip: IpAddress = { family: range.family, value };
    if (!isHostAddress(subnet, ip)) continue;
    const address = formatIp(ip);
    if (!reserved.has(address) && !taken.has(address)) return address;
  }
  return undefined;
}

/** Reports whether `ip` is in the subnet and is neither its network address nor its broadcast address. */
export function isHostAddress(subnet: Cidr, ip: IpAddress): boolean {
  if (!cidrContains(subnet, ip)) return false;
  const last = subnet.base + (1n << BigInt(bitsOf(subnet.family) - subnet.prefix)) - 1n;
  // In a subnet of one or two addresses, all addresses are usable (RFC 3021).
  if (last - subnet.base < 2n) return true;
  return ip.value !== subnet.base && (subnet.family === 6 || ip.value !== last);
}

export function withPrefixOf(address: string, subnet: string): string {
  return `${address}/${subnet.slice(subnet.indexOf('/') + 1)}`;
}

/**
 * Derives a MAC address from an IPv4 address, as older Docker versions did. ARP caches then stay valid when the address
 * is reused.
 */
export function macOf(address: string): string {
  const ip = parseIp(address);
  if (ip?.family !== 4) throw new RangeError(`cannot derive a MAC address from "${address}"`);
  const bytes = [24n, 16n, 8n, 0n].map((shift) =>
    ((ip.value >> shift) & 0xffn).toString(16).padStart(2, '0'),
  );
  return `02:42:${bytes.join(':')}`;
}

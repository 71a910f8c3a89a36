// The host addresses of a published port are stored in the port's name, as in `shoal:host-ip=127.0.0.1,::1`. Docker's
// clients drop unknown fields when they update a service, which would open the port on all addresses. They keep the name.
import { formatIp, parseIp } from './cidr.ts';

const NAME_PREFIX = 'shoal:host-ip=';
export const MAX_PORT_ADDRESSES = 16;
export const LOOPBACK_ADDRESS = '127.0.0.1';

type NamedPort = Readonly<{ name?: string | undefined }>;

/** Reports whether a port is published only on certain host addresses. */
export function hasHostAddress({ name = '' }: NamedPort): boolean {
  return name.startsWith(NAME_PREFIX);
}

/** Returns the host addresses of a port. The list is empty if the port is published on all addresses. */
export function hostAddressesOf(port: NamedPort): string[] {
  return hasHostAddress(port) ? (port.name ?? '').slice(NAME_PREFIX.length).split(',') : [];
}

/** Returns the port name that restricts a port to the addresses. */
export function portNameFor(addresses: readonly string[]): string {
  return addresses.length === 0 ? '' : NAME_PREFIX + addresses.join();
}

/**
 * Returns the canonical form of a host address, an empty string for an address that stands for all addresses, or
 * undefined if the text is not an IP address.
 */
export function canonicalHostAddress(text: string): string | undefined {
  const ip = parseIp(text);
  if (ip === undefined) return undefined;
  return ip.value === 0n ? '' : formatIp(ip);
}

/** Reports whether a canonical address is a loopback address, which every node has. */
export function isLoopbackAddress(address: string): boolean {
  return address === '::1' || address.startsWith('127.');
}

/** Reports whether two ports with the same number and protocol would be bound to a common address. */
export function addressesOverlap(a: NamedPort, b: NamedPort): boolean {
  if (!hasHostAddress(a) || !hasHostAddress(b)) return true;
  const others = hostAddressesOf(b);
  return hostAddressesOf(a).some((address) => others.includes(address));
}

import { readFileSync } from 'node:fs';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { parseIp } from '../../../../shared/model/network/cidr.ts';

/** The flags `nodad` and `deprecated`, with which native/address.c adds an IPv6 address. */
const FLOATING_FLAGS = 0x22;

/** Returns the host's interfaces and their addresses, without the floating addresses. */
export function ownInterfaces(): [name: string, addresses: NetworkInterfaceInfo[]][] {
  return Object.entries(networkInterfaces())
    .filter(([name]) => !name.endsWith(':sh'))
    .map(([name, addresses = []]) => [name, addresses.filter((one) => !isFloatingIpv6(one))]);
}

function isFloatingIpv6({ address, cidr }: NetworkInterfaceInfo): boolean {
  if (!cidr?.endsWith('/128') || address === '::1') return false;
  const hex = parseIp(address)?.value.toString(16).padStart(32, '0');
  return readFileSync('/proc/self/net/if_inet6', 'latin1')
    .split('\n')
    .map((line) => line.split(' '))
    .some(
      ([one, , , , flags = '0']) =>
        one === hex && (Number.parseInt(flags, 16) & FLOATING_FLAGS) === FLOATING_FLAGS,
    );
}

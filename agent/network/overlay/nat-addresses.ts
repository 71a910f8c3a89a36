import { ShoalError } from '../../../shared/errors.ts';
import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { formatIp } from '../../../shared/model/network/cidr.ts';
import type { NamespaceState } from '../kernel/state.ts';
import type { Family } from '../model/family.ts';
import { ipv4Number, isIpv4, networkLink } from '../model/names.ts';

// The host sees each overlay network as one address. The network's namespace translates between that address and its tasks, so
// the host needs no route to the subnet, and the subnet can overlap anything that the host reaches.

/** 169.254.96.0/19, which contains none of the link-local addresses that cloud providers use. */
const FIRST_IPV4 = ipv4Number('169.254.96.0');
const COUNT = 8192;
/** fd53:686f:6100::1:0, which has the same prefix as `hostInner` and `networkInner` in `../model/family.ts`. */
const FIRST_IPV6 = (0xfd53_686f_6100n << 80n) | 0x1_0000n;

/** Returns the NAT address with the given index. */
export function natAddress({ version }: Family, index: number): string {
  const first = version === 4 ? BigInt(FIRST_IPV4) : FIRST_IPV6;
  return formatIp({ family: version, value: first + BigInt(index) });
}

/**
 * Returns the index of each network's NAT address, by network id. A network keeps the address that the host already routes to it.
 * The address of a network that is being removed is not reused while its route exists.
 */
export function assignNatIndexes(
  networks: readonly Network[],
  hostRoutes: NamespaceState['routes'],
): Map<string, number> {
  const byLink = new Map<string, number>();
  for (const [key, route] of hostRoutes) {
    const address = key.slice('main '.length);
    const index = isIpv4(address) ? ipv4Number(address) - FIRST_IPV4 : -1;
    if (index >= 0 && index < COUNT) byLink.set(/\bdev (\S+)/.exec(route)?.[1] ?? '', index);
  }
  const taken = new Set(byLink.values());
  const indexes = new Map<string, number>();
  for (const { id, vni } of networks) {
    const index = byLink.get(networkLink(id)) ?? freeIndex(vni, taken);
    taken.add(index);
    indexes.set(id, index);
  }
  return indexes;
}

/**
 * Returns a free index for a NAT address. The search starts at the VXLAN id, so that a network usually gets the same
 * address again if its route is lost.
 */
function freeIndex(vni: number, taken: ReadonlySet<number>): number {
  for (let offset = 0; offset < COUNT; offset++) {
    const index = (vni + offset) % COUNT;
    if (!taken.has(index)) return index;
  }
  throw new ShoalError('resource-exhausted', `a host supports at most ${COUNT} overlay networks`);
}

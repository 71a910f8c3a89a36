import { ShoalError } from '../../../shared/errors.ts';
import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { addressInRange } from '../../../shared/model/network/address-ranges.ts';
import type { NamespaceState } from '../kernel/state.ts';
import type { Family } from '../model/family.ts';
import { ipv4Number, isIpv4, networkLink } from '../model/names.ts';

// The host sees each overlay network as one address. The network's namespace translates between that address and its tasks, so
// the host needs no route to the subnet, and the subnet can overlap anything that the host reaches.

const COUNT = 8192;

/** Returns the NAT address with the given index. */
export function natAddress({ natRange }: Family, index: number): string {
  return addressInRange(natRange, index);
}

/**
 * Returns the index of each network's NAT address, by network id. A network keeps the address that the host already routes to it.
 * The address of a network that is being removed is not reused while its route exists.
 */
export function assignNatIndexes(
  networks: readonly Network[],
  hostRoutes: NamespaceState['routes'],
  ipv4: Family,
): Map<string, number> {
  const first = ipv4Number(natAddress(ipv4, 0));
  const byLink = new Map<string, number>();
  for (const [key, route] of hostRoutes) {
    const address = key.slice('main '.length);
    const index = isIpv4(address) ? ipv4Number(address) - first : -1;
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

import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { type Cidr, formatCidr, formatIp } from '../../../shared/model/network/cidr.ts';
import { type AllocationContext, defaultPools, freeSubnet } from './default-pools.ts';
import { defaultGateway, MAX_HOST_BITS } from './ipam.ts';
import type { Ledger, NetworkPools } from './ledger.ts';

/** The share of its addresses that a network can use before it grows. */
const GROWTH_THRESHOLD = 3 / 4;
/** A new subnet is at least this many times as large as the network's largest one, if the pools have the space. */
const GROWTH_FACTOR = 4;
/** Maximum number of IPv4 subnets of a growing network. Each subnet costs a route in each container. */
export const MAX_SUBNETS = 32;

/** Reports whether a network should get a further subnet, even if no allocation has failed yet. */
export function needsGrowth(known: NetworkPools): boolean {
  const { used, size } = usageOf(known);
  return known.canGrow && used >= size * GROWTH_THRESHOLD;
}

/**
 * Returns the network with a further IPv4 subnet, or the reason why it cannot have one. `demand` is the number of
 * addresses that are still to be allocated. The subnet is reserved in `ledger`, but its addresses are not allocated
 * until the returned network has been committed.
 */
export function growNetwork(
  ledger: Ledger,
  known: NetworkPools,
  demand: number,
  context: AllocationContext,
): Network | string {
  const { network } = known;
  const pools = known.families.get(4)?.pools ?? [];
  if (pools.length >= MAX_SUBNETS) {
    return `it has the maximum of ${MAX_SUBNETS} subnets: use a network with a larger --subnet`;
  }
  const { used, size } = usageOf(known);
  const wanted = Math.max(
    GROWTH_FACTOR * Math.max(...pools.map((pool) => pool.size)),
    (used + demand + 1) / GROWTH_THRESHOLD - size,
  );
  const { texts, prefix: longest } = defaultPools(context.cluster);
  const shortest = Math.min(longest, 32 - Math.min(MAX_HOST_BITS, Math.ceil(Math.log2(wanted))));
  const taken = ledger.subnets();
  const largestFree = (routes: readonly Cidr[]) => {
    for (let prefix = shortest; prefix <= longest; prefix++) {
      const subnet = freeSubnet(context, prefix, [...taken, ...routes], ledger.lastSubnet);
      if (subnet !== undefined) return subnet;
    }
    return undefined;
  };
  // Prefer a smaller subnet to one that hides a part of the site's network from the containers.
  const subnet = largestFree(context.hostRoutes) ?? largestFree([]);
  if (subnet === undefined) {
    return `there is no free /${longest} subnet in ${texts.join(', ')}: remove a network`;
  }
  ledger.trySubnet(network, subnet);
  const gateway = formatIp(defaultGateway(subnet));
  const added = { subnet: formatCidr(subnet), range: '', gateway, auxAddresses: {} };
  return { ...network, ipam: [...network.ipam, added] };
}

function usageOf({ families }: NetworkPools): { used: number; size: number } {
  const usage = { used: 0, size: 0 };
  for (const { size, free } of families.get(4)?.pools ?? []) {
    usage.used += size - free;
    usage.size += size;
  }
  return usage;
}

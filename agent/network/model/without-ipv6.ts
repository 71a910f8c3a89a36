import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { parseCidr } from '../../../shared/model/network/cidr.ts';
import { hasIpv6 } from './facts.ts';
import type { LocalTask, ViewUpdate } from './types.ts';

const reduced = new WeakMap<Network, Network>();

/**
 * Removes IPv6 subnets from the managers' network state, for a kernel without IPv6. Unchanged networks keep their
 * object identity.
 */
export function withoutIpv6<T extends ViewUpdate>(view: T): T {
  const networks = [...view.networks].map(([id, network]) => {
    if (network === undefined || !hasIpv6(network)) return [id, network] as const;
    const ipam = network.ipam.filter(({ subnet }) => parseCidr(subnet)?.family === 4);
    const known = reduced.get(network) ?? { ...network, ipam };
    reduced.set(network, known);
    return [id, known] as const;
  });
  return { ...view, networks: new Map(networks) };
}

export function taskWithoutIpv6(task: LocalTask): LocalTask {
  const attachments = task.attachments.map(({ networkId, address }) => ({ networkId, address }));
  return { ...task, attachments };
}

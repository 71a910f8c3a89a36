import type { Endpoint, Host, ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { parseCidr } from '../../../shared/model/network/cidr.ts';
import { hasIpv6, isAllocated } from './facts.ts';
import type { LocalTask, NetworkView } from './types.ts';

/** One overlay network with its service VIPs and task endpoints, as the managers last sent them. */
export type NetworkSlice = Readonly<{
  network: Network;
  vips: readonly ServiceVip[];
  endpoints: readonly Endpoint[];
}>;

const sliced = new WeakMap<NetworkView, ReadonlyMap<string, NetworkSlice>>();

/**
 * Splits the managers' network state by network and memoizes the result. Networks without a VNI or subnet are omitted.
 */
export function sliceView(view: NetworkView): ReadonlyMap<string, NetworkSlice> {
  const known = sliced.get(view);
  if (known !== undefined) return known;
  const slices = cut(view);
  sliced.set(view, slices);
  return slices;
}

function cut(view: NetworkView): Map<string, NetworkSlice> {
  type Growing = { network: Network; vips: ServiceVip[]; endpoints: Endpoint[] };
  const slices = new Map<string, Growing>();
  for (const network of view.networks.values()) {
    if (isAllocated(network)) slices.set(network.id, { network, vips: [], endpoints: [] });
  }
  for (const vip of view.vips.values()) slices.get(vip.networkId)?.vips.push(vip);
  for (const endpoint of view.endpoints.values()) {
    slices.get(endpoint.networkId)?.endpoints.push(endpoint);
  }
  return slices;
}

const reduced = new WeakMap<Network, Network>();

/**
 * Removes IPv6 subnets from the managers' network state, for a kernel without IPv6. Unchanged networks keep their
 * object identity.
 */
export function withoutIpv6(view: NetworkView): NetworkView {
  const networks = [...view.networks].map(([id, network]) => {
    if (!hasIpv6(network)) return [id, network] as const;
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

/** Returns the ports that services publish on every host, in the form `tcp 80`. */
export function publishedEverywhere(view: NetworkView | undefined): ReadonlySet<string> {
  const ports = [...(view?.vips.values() ?? [])].flatMap((vip) => vip.ports);
  return new Set(
    ports
      .filter(({ publishMode }) => publishMode !== 'host')
      .map(({ protocol, publishedPort }) => `${protocol || 'tcp'} ${publishedPort}`),
  );
}

/**
 * Reports whether two states of a network have the same network, VIP and endpoint objects. Unchanged objects keep their
 * identity across updates from the managers, so each needs only one comparison.
 */
export function sameSlice(a: NetworkSlice, b: NetworkSlice): boolean {
  return (
    a.network === b.network && sameItems(a.vips, b.vips) && sameItems(a.endpoints, b.endpoints)
  );
}

export function sameHosts(a: ReadonlyMap<string, Host>, b: ReadonlyMap<string, Host>): boolean {
  if (a === b) return true;
  if (a.size !== b.size) return false;
  for (const [id, host] of a) if (b.get(id) !== host) return false;
  return true;
}

export function sameItems(a: readonly unknown[], b: readonly unknown[]): boolean {
  return a === b || (a.length === b.length && a.every((item, index) => item === b[index]));
}

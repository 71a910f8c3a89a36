import type { Host } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { isEncryptedNetwork } from '../model/facts.ts';
import { isIpv4 } from '../model/names.ts';
import type { ViewIndex } from '../model/view-index.ts';

/** The path to a host. Encrypted networks have a tunnel of their own, which can fail separately. */
export type Target = Readonly<{
  host: Host;
  isEncrypted: boolean;
  /** Whether the ingress network takes this path. */
  isIngress: boolean;
  /** The networks through which the host can answer. Empty if this host shares none with it. */
  networkIds: readonly string[];
}>;

/** Number of peers that a node needs to distinguish its own isolation from the failure of one peer. */
export const WITNESSES = 2;
/** A host whose shoald is stopped cannot answer on a network that this host has joined since, so several are used. */
const MAX_NETWORKS = 4;

export function pathId(nodeId: string, isEncrypted: boolean): string {
  return isEncrypted ? `${nodeId} encrypted` : nodeId;
}

/**
 * Returns the paths to probe, by `pathId`. They lead to the hosts that have endpoints or are down. `silent` has the paths
 * that have failed. They stay, because the endpoints of lost tasks leave the view until their host answers again.
 * `watched` has further nodes.
 */
export function targetsOf(
  { hosts, slices, isServing }: ViewIndex,
  own: Readonly<{ nodeId: string; hostAddress: string }>,
  silent: Iterable<Target>,
  watched: readonly string[],
): Map<string, Target> {
  const targets = new Map<string, Target & { networkIds: string[] }>();
  // A node without tasks does not see the other networks, but its manager still has to know whether a host works.
  if (!isServing && watched.length === 0) return targets;
  // All hosts are peers on the ingress network.
  const ingress = slices.values().find(({ isIngress }) => isIngress);
  const peers = new Set<string>();
  const add = (nodeId: string, isEncrypted: boolean, networkId?: string) => {
    const host = hosts.get(nodeId);
    if (host === undefined || nodeId === own.nodeId) return;
    if (!isIpv4(host.dataPathAddress) || host.dataPathAddress === own.hostAddress) return;
    if (!host.isDown) peers.add(nodeId);
    const id = pathId(nodeId, isEncrypted);
    const isIngress = ingress !== undefined && isEncrypted === isEncryptedNetwork(ingress.network);
    const target = targets.get(id) ?? { host, isEncrypted, isIngress, networkIds: [] };
    targets.set(id, target);
    const { networkIds } = target;
    if (networkId === undefined || networkIds.includes(networkId)) return;
    if (networkIds.length < MAX_NETWORKS) networkIds.push(networkId);
  };
  const addOnIngress = (nodeId: string) =>
    ingress && add(nodeId, isEncryptedNetwork(ingress.network), ingress.network.id);
  for (const [networkId, slice] of slices) {
    const isEncrypted = isEncryptedNetwork(slice.network);
    const hasOwnPath = ingress === undefined || isEncrypted !== isEncryptedNetwork(ingress.network);
    for (const nodeId of slice.nodes()) {
      addOnIngress(nodeId);
      if (hasOwnPath) add(nodeId, isEncrypted, networkId);
    }
  }
  for (const { nodeId, isDown, mesh } of hosts.values()) {
    const isWitness = peers.size > 0 && peers.size < WITNESSES && !mesh?.isJoining;
    if (isDown || isWitness) addOnIngress(nodeId);
  }
  for (const nodeId of watched) addOnIngress(nodeId);
  for (const { host, isEncrypted } of silent) {
    addOnIngress(host.nodeId);
    add(host.nodeId, isEncrypted);
  }
  return targets;
}

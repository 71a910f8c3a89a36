// Decides whether a daemon belongs to the cluster of a context.
import type { InfoJson } from '../../shared/docker/api/engine.ts';
import { clusterIdentity, type DaemonIdentity } from '../../shared/docker/api/identity.ts';

/** The node that an address has last reached. */
export type KnownServer = Readonly<{
  address: string;
  nodeId: string;
  /** The node's advertised IP address, which identifies the server after a reinstallation. Empty if it is unknown. */
  advertised: string;
}>;

/** The information that a context has stored about its cluster. */
export type ClusterTie = Readonly<{
  cluster: string;
  /** The managers at the last update. One of them that has no address was left out on purpose, and is not added again. */
  managerIds: readonly string[];
  /** Also has the addresses at which this user has added workers. */
  servers: readonly KnownServer[];
}>;

export type ContextState = Readonly<{
  /** The addresses in the order in which they are tried. The docker CLI uses only the first. */
  managers: readonly string[];
  /** Undefined until a command has reached a cluster through the context. */
  tie: ClusterTie | undefined;
}>;

/** The daemon belongs to another cluster than the context. No request was applied. */
export class OtherClusterError extends Error {}

/** Returns the identity in `GET /info`. Its cluster is empty unless the daemon is a manager with a quorum. */
export function identityOfInfo({ Swarm }: Partial<InfoJson>): DaemonIdentity {
  const id = Swarm?.Cluster?.ID;
  return {
    cluster: id ? clusterIdentity(id, Swarm.Drill) : '',
    nodeId: Swarm?.NodeID ?? '',
    managerIds: (Swarm?.RemoteManagers ?? []).map(({ NodeID }) => NodeID),
  };
}

/**
 * Reports whether a daemon is in another cluster. If `GET /info` names no cluster, the node IDs decide,
 * because a host gets a new one whenever it joins a cluster.
 */
export function isForeign(tie: ClusterTie, daemon: DaemonIdentity): boolean {
  if (daemon.cluster !== '') return daemon.cluster !== tie.cluster;
  if (daemon.nodeId === '') return false;
  const known = [...tie.managerIds, ...tie.servers.map(({ nodeId }) => nodeId)];
  return ![daemon.nodeId, ...daemon.managerIds].some((id) => known.includes(id));
}

export function otherClusterError(
  context: string,
  tie: ClusterTie,
  url: string,
  cluster: string,
): OtherClusterError {
  const found =
    cluster === '' ? `is not a known node of it` : `belongs to another cluster (${cluster})`;
  return new OtherClusterError(
    `context "${context}" is for cluster ${tie.cluster}, but ${url} ${found}
  If the cluster has other managers, run "shoal context update ${context} ADDRESS...".
  If the cluster no longer exists, run "shoal context rm ${context}". The docker client does not make this check.
  To use the context for this server's cluster, run "shoal context update ${context} --forget-cluster"`,
  );
}

/** Records the node at an address. The address of a manager is also added to the managers. */
export function withServer(
  { managers, tie }: ContextState,
  server: KnownServer,
  isManager: boolean,
): ContextState {
  const { address, nodeId } = server;
  const others = tie?.servers.filter((other) => other.address !== address) ?? [];
  // Another command can already have learned an address of the new manager. The user's own address replaces it.
  const learned = others.filter((other) => other.nodeId === nodeId && isSsh(other.address));
  const replaced = managers.includes(address) ? undefined : learned[0]?.address;
  const listed = [...managers.map((one) => (one === replaced ? address : one)), address];
  // A reinstalled manager can return as a worker.
  const before = tie?.servers.find((other) => other.address === address)?.nodeId ?? '';
  const isFormer = managers.length > 1 && tie?.managerIds.includes(before);
  const remaining = isFormer ? managers.filter((one) => one !== address) : managers;
  return {
    managers: isManager ? [...new Set(listed)] : remaining,
    tie: tie && {
      ...tie,
      managerIds: [...new Set([...tie.managerIds, ...(isManager ? [nodeId] : [])])],
      servers: [...others.filter((other) => !isManager || other.address !== replaced), server],
    },
  };
}

/**
 * Removes the addresses of a node, unless no other manager would be left. An address that now reaches another node stays.
 * `found` are further addresses at which the node has responded.
 */
export function withoutNode(
  { managers, tie }: ContextState,
  nodeId: string,
  found: readonly string[],
): ContextState {
  const addresses = [...found, ...addressesOfNode(tie, nodeId)];
  const others = managers.filter((address) => !addresses.includes(address));
  return {
    managers: others.length > 0 ? others : managers,
    tie: tie && {
      ...tie,
      managerIds: tie.managerIds.filter((id) => id !== nodeId),
      servers: tie.servers.filter((server) => server.nodeId !== nodeId),
    },
  };
}

export function addressesOfNode(tie: ClusterTie | undefined, nodeId: string): string[] {
  return (tie?.servers ?? []).flatMap((server) => (server.nodeId === nodeId ? server.address : []));
}

export const isSsh = (address: string): boolean => address.startsWith('ssh://');

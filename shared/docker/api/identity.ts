// The HTTP headers that tie a client's requests to one cluster.

/** In a ping response, the daemon's cluster. In a request, the only cluster that is allowed to serve it. */
export const CLUSTER_HEADER = 'shoal-cluster';
/** Asks for the daemon's identity in a ping response. Other clients get the same headers as from Docker. */
export const IDENTIFY_HEADER = 'shoal-identify';
/** The `Swarm` header, in the response to such a request, of a manager that does not follow a leader. */
export const DETACHED_MANAGER = 'active/detached';
/** In a request, the version of Shoal's client. In the response to such a request, the version of the daemon. */
export const VERSION_HEADER = 'shoal-version';
const NODE_HEADER = 'shoal-node';
const MANAGERS_HEADER = 'shoal-managers';
/** The status of the response to a request for another cluster. Such a request has no effect. */
export const MISDIRECTED = 421;

/** A daemon's membership, which it can report without a quorum and while it is locked. */
export type DaemonIdentity = Readonly<{
  /** The result of `clusterIdentity`, or empty if the daemon is in no cluster. */
  cluster: string;
  nodeId: string;
  managerIds: readonly string[];
}>;

/** A drill has the ID of the cluster whose backup it restores, but clients must not confuse the two. */
export function clusterIdentity(clusterId: string, isDrill = false): string {
  return isDrill ? `${clusterId}-drill` : clusterId;
}

export function identityHeaders(identity: DaemonIdentity): Record<string, string> {
  return {
    [CLUSTER_HEADER]: identity.cluster,
    [NODE_HEADER]: identity.nodeId,
    [MANAGERS_HEADER]: identity.managerIds.join(','),
  };
}

/** Returns undefined if the response has no identity. */
export function identityIn(headers: Readonly<Record<string, unknown>>): DaemonIdentity | undefined {
  const cluster = headers[CLUSTER_HEADER];
  if (typeof cluster !== 'string') return undefined;
  return {
    cluster,
    nodeId: String(headers[NODE_HEADER] ?? ''),
    managerIds: String(headers[MANAGERS_HEADER] ?? '')
      .split(',')
      .filter(Boolean),
  };
}

export function versionIn(headers: Readonly<Record<string, unknown>>): { version?: string } {
  const version = headers[VERSION_HEADER];
  return typeof version === 'string' ? { version } : {};
}

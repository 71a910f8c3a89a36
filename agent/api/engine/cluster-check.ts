import {
  CLUSTER_HEADER,
  clusterIdentity,
  type DaemonIdentity,
  MISDIRECTED,
} from '../../../shared/docker/api/identity.ts';
import { json } from '../http/http.ts';
import type { Dispatch } from './dispatch.ts';
import type { LocalNodeStatus, Membership } from './types.ts';

export function daemonIdentity(status: LocalNodeStatus): DaemonIdentity {
  return {
    cluster: clusterIdentity(status.clusterId, status.isDrill),
    nodeId: status.nodeId,
    managerIds: status.remoteManagers.map(({ nodeId }) => nodeId),
  };
}

/**
 * Rejects the requests that name another cluster than this host's. A host that is in no cluster serves them, so that a
 * client can restore its cluster there.
 */
export function withClusterCheck(
  dispatch: Dispatch,
  membership: Pick<Membership, 'localStatus'>,
): Dispatch {
  return (request) => {
    const expected = request.headers[CLUSTER_HEADER];
    if (!expected) return dispatch(request);
    const { cluster } = daemonIdentity(membership.localStatus());
    if (cluster === '' || cluster === expected) return dispatch(request);
    const message = `the request is for cluster ${expected}, but this host belongs to cluster ${cluster}`;
    const headers = { [CLUSTER_HEADER]: cluster };
    return Promise.resolve({ reply: { ...json({ message }, MISDIRECTED), headers } });
  };
}

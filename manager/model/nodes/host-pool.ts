import {
  type Cluster,
  HostPool,
  type Node,
  type PoolHost,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { POOL_HOST_LABEL } from '../../../shared/labels/names.ts';
import { sameSecret } from '../../../shared/pki/join-token.ts';

/**
 * Returns the host of the autoscaled pool that a join secret was issued for, or undefined if there is none or that host
 * is already up.
 */
export function poolHostOf(cluster: Cluster, secret: string): PoolHost | undefined {
  const hosts = cluster.hostPool?.hosts ?? [];
  return hosts.find(({ joinSecret }) => joinSecret !== '' && sameSecret(secret, joinSecret));
}

/**
 * Admits a node as a host of the autoscaled pool. Returns the node with its pool label, and the cluster object with
 * that node recorded as the only user of the join token. The host can join again until the node is up, because a
 * response can be lost. The new node then replaces the earlier node, which is returned in `replaces`.
 */
export function admitted(
  cluster: Cluster,
  node: Node,
  host: PoolHost,
): { cluster: Cluster; node: Node; replaces: string } {
  const pool = cluster.hostPool ?? HostPool.fromPartial({});
  const hosts = pool.hosts.map((other) =>
    other.name === host.name ? { ...other, nodeId: node.id } : other,
  );
  const labels = { ...node.spec?.labels, [POOL_HOST_LABEL]: host.name };
  return {
    replaces: host.nodeId,
    cluster: { ...cluster, hostPool: { ...pool, hosts } },
    node: { ...node, ...(node.spec && { spec: { ...node.spec, labels } }) },
  };
}

// Recognizes a server that is added again after it has lost its membership.
import type { NodeJson } from '../../shared/docker/api/swarm.ts';
import { SSH_ADDRESS_LABEL } from '../../shared/labels/names.ts';
import { isPublic } from '../../shared/model/network/public-address.ts';

export type AddedServer = Readonly<{
  /** Empty if the server is in no cluster. */
  nodeId: string;
  hostname: string;
  advertise: string | undefined;
  /** The server's SSH address as the user wrote it, and without aliases. */
  sshAddresses: readonly string[];
}>;

const serverOf = (address: string) => address.replace(/^ssh:\/\/(.*@)?/, '');

/** Returns the nodes that are down and were on the same server. */
export function earlierNodes(nodes: readonly NodeJson[], server: AddedServer): NodeJson[] {
  const { nodeId, hostname, advertise, sshAddresses } = server;
  return nodes.filter(({ ID, Spec, Status, Description, ManagerStatus }) => {
    const isUp = Status.State === 'ready' && ManagerStatus?.Reachability !== 'unreachable';
    if (ID === nodeId || isUp) return false;
    const label = Spec.Labels?.[SSH_ADDRESS_LABEL];
    if (label !== undefined && sshAddresses.map(serverOf).includes(serverOf(label))) return true;
    if (advertise === undefined || Status.Addr !== advertise) return false;
    // Workers behind different routers can have the same private address.
    return ManagerStatus !== undefined || isPublic(advertise) || Description.Hostname === hostname;
  });
}

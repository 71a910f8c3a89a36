import type { HostUsers } from '../../shared/gen/shoal/v1/dispatcher.ts';
import type { ImagePolicy } from '../../shared/gen/shoal/v1/objects.ts';
import type { CertificateRole } from '../../shared/pki/roles.ts';

/** Stands in for a record that cannot be read, so that the node's tasks and networks can be removed. */
export const UNKNOWN_NODE: NodeRecord = {
  nodeId: '',
  clusterId: '',
  role: 'worker',
  listenAddress: '',
  advertiseAddress: '',
  dataPathAddress: '127.0.0.1',
  dataPathPort: 0,
  managers: [],
};

/** What a node remembers of its membership, beside its certificates. */
export type NodeRecord = Readonly<{
  nodeId: string;
  clusterId: string;
  role: CertificateRole;
  /** host:port. */
  listenAddress: string;
  advertiseAddress: string;
  /** How that one was found: what the request asked for, and the daemon's flag then; '' for nothing. */
  advertise?: Readonly<{ asked: string; flag: string }>;
  /** IP address, where VXLAN packets for this node go. */
  dataPathAddress: string;
  dataPathPort: number;
  /** host:port of managers, those heard of last. */
  managers: readonly Readonly<{ nodeId: string; address: string }>[];
  /** The cluster's, as it was heard of last: it also holds while no manager answers. */
  imagePolicy?: ImagePolicy;
  /** Who may do what by this host's API with a certificate; heard and kept in the same way. */
  hostUsers?: HostUsers;
}>;

import type { HostUsers } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { ImagePolicy } from '../../../shared/gen/shoal/v1/objects.ts';
import type { RangeSettings } from '../../../shared/model/network/address-ranges.ts';
import { splitHostPort } from '../../../shared/model/network/host-port.ts';
import type { HostRoutes } from '../../../shared/model/network/host-routes.ts';
import type { CertificateRole } from '../../../shared/pki/roles.ts';
import { CONTROL_PORT } from '../../../shared/process/manager-start.ts';

/** A placeholder for an unreadable `node.json`, so that the node's tasks and networks can still be removed. */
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

/** The persistent state of a node's membership, apart from its certificates. */
export type NodeRecord = Readonly<{
  nodeId: string;
  clusterId: string;
  role: CertificateRole;
  /** Address in the form host:port. */
  listenAddress: string;
  advertiseAddress: string;
  /**
   * The requested address and the daemon's `--advertise-addr` flag at the time `advertiseAddress` was chosen. Each
   * is empty if it was not set. `device` is the interface whose only address it was at the last start.
   */
  advertise?: Readonly<{ asked: string; flag: string; device?: string | undefined }>;
  /** The IP address at which this node receives VXLAN packets. */
  dataPathAddress: string;
  dataPathPort: number;
  /** The address ranges that differ from the defaults. They are chosen when the node enters the cluster. */
  addressRanges?: RangeSettings | undefined;
  /** The last known managers, with addresses in the form host:port. */
  managers: readonly Readonly<{ nodeId: string; address: string }>[];
  /** The cluster's last known image policy, which also applies while no manager is reachable. */
  imagePolicy?: ImagePolicy;
  /** The last known users and roles for certificate-based access to this host's API. */
  hostUsers?: HostUsers;
  /** Whether the cluster had a cluster volume at the last contact. Undefined if that manager did not report it. */
  hasClusterVolumes?: boolean | undefined;
  /** Whether this node is a manager of a cluster that has enabled the token API. */
  servesTokenApi?: boolean | undefined;
  /** Whether this node is a manager of a cluster that has enabled the dashboard. */
  servesDashboard?: boolean | undefined;
  /** Whether the cluster is a drill, whose tasks have no outbound network. */
  isDrill?: boolean | undefined;
  /** Whether the managers listed this node as unreachable at the last contact. */
  isUnreachable?: boolean | undefined;
  /** Whether a planned reboot of this node was in progress at the last contact. */
  isRebooting?: boolean | undefined;
  /** True from the enrollment of a node until its admission. */
  isJoining?: boolean | undefined;
  /**
   * Whether the node keeps the ports of sshd and shoald even if a service publishes them. It is set only when the node
   * enters a cluster, because a running service may already depend on the port there.
   */
  guardsListeners?: boolean | undefined;
}>;

/** Adds a node's advertised addresses to the addresses that no address range can contain. */
export function withAdvertised(
  host: HostRoutes,
  { advertiseAddress, dataPathAddress }: Pick<NodeRecord, 'advertiseAddress' | 'dataPathAddress'>,
): HostRoutes {
  return {
    ...host,
    advertised: [splitHostPort(advertiseAddress, CONTROL_PORT).host, dataPathAddress],
  };
}

import type { Clock } from '../../../shared/clock.ts';
import type { BackupMessage, ClusterInfo } from '../../../shared/gen/shoal/v1/control.ts';
import type { Host, VolumeUsers } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type {
  Network,
  NodeAvailability,
  NodeDescription,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import type { HostRoutes } from '../../../shared/model/network/host-routes.ts';
import type { IdentitySource, TlsIdentity } from '../../../shared/pki/identity.ts';
import type { ManagerMode } from '../../../shared/process/manager-start.ts';
import type { ClusterVolumePresence, LocalObserver } from '../../api/engine/types.ts';
import type { VolumeSpace } from '../../containers/volume/cluster-mounts.ts';
import type { FoundImage } from '../../image/found-image.ts';
import type { MeshPeerStatus } from '../../network/model/mesh.ts';
import type { InterfaceAddress } from './address.ts';
import type { IncarnationKeeper } from './incarnation.ts';
import type { QuorumView } from './quorum.ts';
import type { NodeRecord } from './record.ts';

/**
 * Everything that runs on a node because it is in a cluster, which is the manager process, the session, the tasks and
 * the data plane.
 */
export interface Member {
  /** The node's current membership record. Its role and its list of managers can change at run time. */
  readonly record: NodeRecord;
  /** Certificate and key of this node. */
  readonly identity: IdentitySource;
  /**
   * Resolves when the node has a session and its manager, if any, responds. Throws if the manager process exits first.
   */
  ready(signal: AbortSignal): Promise<void>;
  /**
   * Resolves when a new node is admitted, and the managers have recorded that. Throws if its manager process exits first.
   */
  admitted(signal: AbortSignal): Promise<void>;
  /** Returns why a new node is not admitted yet. */
  joinProblem(): string | undefined;
  /** Returns the CPU time that the manager process, and the daemon of a new node, have used or waited for. */
  demandMs(): number;
  clusterInfo(signal: AbortSignal): Promise<ClusterInfo | undefined>;
  /** Reports whether this host's manager receives and acknowledges the leader's entries. */
  isFollowingLeader(signal: AbortSignal): Promise<boolean>;
  /** Returns the cluster's view of its managers, or undefined if this host is not a manager. */
  quorum(signal: AbortSignal): Promise<QuorumView | undefined>;
  /** Resolves when the node has stopped its manager and recorded the worker role. */
  demoted(): Promise<void>;
  /** Streams a backup of the cluster state. Returns undefined if this host is not a manager. */
  backup(signal: AbortSignal): AsyncIterable<BackupMessage> | undefined;
  /** Returns the image names of all tasks on this host. */
  taskImages(): readonly string[];
  /** Fetches the image of a task whose local volumes are moving to this node. */
  fetchMoveImage(taskId: string, signal: AbortSignal): Promise<void>;
  /** Waits until a cluster volume that this node has claimed is mounted, and returns the directory of its files. */
  claimedPath(volumeId: string, signal: AbortSignal): Promise<string>;
  /** Returns the cluster networks that this host uses. */
  networks(): readonly Network[];
  /** Returns the hosts that take part in an overlay network that this host uses. */
  networkPeers(networkId: string): readonly Host[];
  /**
   * Announces that a task's container is about to be stopped for a restart. Returns false if no task has the container.
   * Throws ShoalError `failed-precondition` if the service would not replace the task.
   */
  expectRestart(containerId: string): boolean;
  clusterVolumePresence(): ClusterVolumePresence;
  /** Returns those of the names that belong to cluster volumes. */
  clusterVolumeNames(names: readonly string[]): Promise<readonly string[]>;
  /** Returns the services whose specs use this node's copy of a local volume. */
  servicesOfVolume(name: string): Promise<VolumeUsers>;
  /** Returns the usage that the driver of a mounted cluster volume reports, if any. */
  volumeUsage(volumeId: string): Promise<VolumeSpace | undefined>;
  /** Searches all nodes for an image with this name. This works only on a manager. */
  findImage(name: string, signal: AbortSignal): Promise<FoundImage | undefined>;
  managers(): readonly Readonly<{ nodeId: string; address: string }>[];
  /** Returns warnings for the administrator of this host. */
  warnings(): readonly string[];
  /** Returns why the HTTP proxy does not run or cannot be updated, if that is the case. */
  proxyProblem(): string | undefined;
  /** Returns why a load balancer should avoid this node, such as a planned reboot. */
  servingProblem(): string | undefined;
  readonly observer: LocalObserver;
  /** Why other nodes cannot connect to this one. With `recheck`, it runs a new check first. */
  inboundProblem(recheck?: AbortSignal): Promise<string | undefined>;
  /** Measures the paths of the mesh. Returns undefined in a cluster without the mesh. */
  meshPeers(): Promise<readonly MeshPeerStatus[]> | undefined;
  /** Asks the cluster to remove this manager from the Raft group. */
  resign(signal: AbortSignal): Promise<void>;
  /** Stops and removes all containers, links and processes that belong to the membership. */
  tearDown(): Promise<void>;
  /** Shuts down without removing anything. Containers and networks keep running. */
  close(): Promise<void>;
}

export interface MembershipStore {
  /** Loads the saved membership. The identity is undefined while the TLS key is locked. */
  load(): Promise<{ record: NodeRecord; identity: TlsIdentity | undefined } | undefined>;
  saveRecord(record: NodeRecord): Promise<void>;
  saveIdentity(identity: TlsIdentity): Promise<void>;
  /** Decrypts a locked TLS key. Throws `unauthenticated` if `key` is wrong. */
  unlock(key: Uint8Array): Promise<TlsIdentity>;
  /** The file that marks a clone. */
  readonly incarnationFile: string;
  clearManager(): Promise<void>;
  clear(): Promise<void>;
}

type Examiner = Pick<IncarnationKeeper, 'check' | 'rejoined' | 'announceClone' | 'observed'>;

export type InitialIdentity = Readonly<{
  nodeId: string;
  clusterId: string;
  identity: TlsIdentity;
  rootCertificatePem: string;
  rootKeyPem: string;
}>;

export type Enrolment = Readonly<{
  nodeId: string;
  clusterId: string;
  role: NodeRecord['role'];
  identity: TlsIdentity;
  managers: NodeRecord['managers'];
  addressRanges?: NodeRecord['addressRanges'];
}>;

export type MembershipDeps = Readonly<{
  store: MembershipStore;
  clock: Clock;
  log: Log;
  hostname: string;
  /** The default address to advertise, for init and join requests that do not specify one. */
  advertiseAddress: string;
  interfaces(): readonly InterfaceAddress[];
  describe(): NodeDescription;
  /** Reads the host's routes and DNS servers. The routes include the subnets of its local networks. */
  occupiedAddresses(): Promise<HostRoutes>;
  found(validityMs: number): InitialIdentity;
  /** Issues a first manager's certificate from an existing cluster's root CA, for restoring a backup. */
  restoreIdentity(
    root: Readonly<{ clusterId: string; certificatePem: string; keyPem: string }>,
    validityMs: number,
  ): InitialIdentity;
  enroll(
    remotes: readonly string[],
    token: string,
    availability: NodeAvailability,
    signal: AbortSignal,
  ): Promise<Enrolment>;
  /** Reports whether a manager of the token's cluster responds at an address. */
  isManagerAt(address: string, token: string, signal: AbortSignal): Promise<boolean>;
  /** Returns the digests of the root certificates that this node trusts. They are readable while the node is locked. */
  rootDigests(): Promise<readonly string[]>;
  /** Asks the managers to remove the node of a join that has failed. */
  cancelJoin(remotes: readonly string[], identity: TlsIdentity): Promise<void>;
  /** Stops a manager process that a previous daemon left running, if there is one. */
  stopManager(): Promise<void>;
  /** Stops and removes the containers of a membership that is not running because it is locked or damaged. */
  removeTasks(record: NodeRecord): Promise<void>;
  /** Deletes the kept logs of tasks, which the users of the next cluster must not read. */
  removeTaskLogs(): Promise<void>;
  openIncarnation(
    record: NodeRecord,
    identity: TlsIdentity,
  ): Promise<Readonly<{ keeper: Examiner; close(): void }>>;
  startMember(record: NodeRecord, identity: TlsIdentity, mode: ManagerMode): Promise<Member>;
}>;

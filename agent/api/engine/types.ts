import type {
  FindUsageNodesRequest,
  FindUsageNodesResponse,
  GetServiceFailuresResponse,
} from '../../../shared/gen/shoal/v1/advice.ts';
import type {
  AcmeDirectory,
  AcmeSettings,
  ListCertificatesResponse,
} from '../../../shared/gen/shoal/v1/certificates.ts';
import type {
  AlertSinkStatus,
  CheckChangesResponse,
  CheckedChange,
  ClusterInfo,
  ExplainServiceResponse,
  FindTaskContainerRequest,
  FindVolumeHostRequest,
  GetAutoscalingRequest,
  GetAutoscalingResponse,
  GetNodeLoadsResponse,
  GetTaskPageRequest,
  GetTaskPageResponse,
  GetTaskSummaryResponse,
  ListProblemsResponse,
  ListRequest,
  Metric,
  PlanServiceRequest,
  PlanServiceResponse,
  ServiceStatusCount,
  TaskContainer,
  UpdateClusterRequest,
  UpdateRequest,
  WatchChunk,
} from '../../../shared/gen/shoal/v1/control.ts';
import type { Host, VolumeUsers } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type {
  ChangeGitSourceRequest,
  ChangeGitSourceResponse,
  ListGitSourcesRequest,
  ListGitSourcesResponse,
} from '../../../shared/gen/shoal/v1/git.ts';
import type {
  ChangeVolumeLocationRequest,
  ChangeVolumeLocationResponse,
  ListBackupsRequest,
  ListBackupsResponse,
  ListVolumeLocationsRequest,
  ListVolumeLocationsResponse,
  ReplaceVolumesRequest,
} from '../../../shared/gen/shoal/v1/locations.ts';
import type { LogMessage, LogSubscription } from '../../../shared/gen/shoal/v1/logs.ts';
import type {
  ChangeMaintenanceRequest,
  ChangeMaintenanceResponse,
} from '../../../shared/gen/shoal/v1/maintenance.ts';
import type {
  ClusterSpec,
  GenericResource,
  Network,
  NodeAvailability,
  NodeDescription,
  StoreObject,
  Task,
  TaskStatus,
  VolumeReplacement,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type {
  ChangeOneOffTaskRequest,
  ChangeOneOffTaskResponse,
} from '../../../shared/gen/shoal/v1/one_off.ts';
import type {
  ListImbalancesRequest,
  ListImbalancesResponse,
  ListOperationsRequest,
  ListOperationsResponse,
  ListServerLossRequest,
  ListServerLossResponse,
} from '../../../shared/gen/shoal/v1/operations.ts';
import type {
  ChangeRecoveryRequest,
  ChangeRecoveryResponse,
} from '../../../shared/gen/shoal/v1/recovery.ts';
import type {
  CancelReleaseResponse,
  CheckDeploymentRequest,
  CheckDeploymentResponse,
  CreateReleaseRequest,
  CreateReleaseResponse,
  DeleteStackDataRequest,
  GetStackValuesRequest,
  ListReleasesRequest,
  ListReleasesResponse,
  ListStackDataRequest,
  PruneReleasesRequest,
  RemoveReleasesResponse,
  StackData,
  StackValuesResponse,
  UpdateStackValuesRequest,
} from '../../../shared/gen/shoal/v1/releases.ts';
import type {
  FindAccessLogsResponse,
  ListRoutesResponse,
} from '../../../shared/gen/shoal/v1/route_status.ts';
import type { ProxySettings } from '../../../shared/model/network/http-proxy.ts';
import type { RecoveryStart } from '../../../shared/process/manager-start.ts';
import type { CgroupLimits } from '../../containers/runtime/cgroups/cgroup-limits.ts';
import type { FoundImage } from '../../image/found-image.ts';
import type { Reads } from '../http/http.ts';
import type { ListPart } from './lists/list-chunk.ts';

/** This host's cluster status, as `docker info` shows it. */
export type LocalNodeStatus = Readonly<{
  localState: 'inactive' | 'active' | 'locked' | 'error';
  /** Set if `localState` is `error`. The message names the damaged file and the remedy. */
  error?: string | undefined;
  nodeId: string; // Empty if `localState` is `inactive`.
  nodeAddress: string;
  isManager: boolean;
  remoteManagers: readonly Readonly<{ nodeId: string; address: string }>[];
  clusterId: string;
  isDrill?: boolean | undefined;
  description: NodeDescription;
  /** Problems that need the attention of this host's administrator. */
  warnings: readonly string[];
  /** The warning about the HTTP proxy, which is also among `warnings`. */
  proxyProblem?: string | undefined;
  /** Why a load balancer should avoid this node, such as a planned reboot. */
  servingProblem?: string | undefined;
}>;

export type InitRequest = Readonly<{
  listenAddress: string;
  advertiseAddress: string;
  dataPathAddress: string;
  dataPathPort: number;
  defaultAddressPools: readonly string[];
  subnetSize: number;
  forceNewCluster: boolean;
  availability: NodeAvailability;
  /** Fields that the client omitted are 0 or empty. */
  spec: ClusterSpec;
  autoLock: boolean;
}>;

export type JoinRequest = Readonly<{
  remoteAddresses: readonly string[];
  joinToken: string;
  listenAddress: string;
  advertiseAddress: string;
  dataPathAddress: string;
  availability: NodeAvailability;
}>;

export type RestoreRequest = Readonly<{
  listenAddress: string;
  advertiseAddress: string;
  dataPathAddress: string;
  isDrill?: boolean;
  /** Encoded BackupMessages. */
  messages: AsyncIterable<Uint8Array>;
  recovery?: RecoveryStart | undefined;
}>;

/** The manager's address and the join token of a cluster that is about to be restored. */
export type Handover = Readonly<{ address: string; joinToken: string }>;

/**
 * Whether the cluster has cluster volumes, according to the node's session. `none-before` means that it had none when the
 * node lost its session.
 */
export type ClusterVolumePresence = 'none' | 'none-before' | 'possible';

/** An empty `advertiseAddress` keeps the present one. `managers` has IP addresses by node id. */
export type ReaddressRequest = Readonly<{
  advertiseAddress: string;
  managers: Record<string, string>;
}>;

export type LocalTask = Readonly<{
  task: Task;
  /** Undefined until the task's runner has reported a status. The status in `task` can date from before a reboot. */
  status: TaskStatus | undefined;
  /** False if the task has no container, and only a manager's assignments can create one. */
  hasRunner: boolean;
}>;

/** What this host observes without a manager. */
export type LocalObserver = Readonly<{
  /** The time at which the last session ended, or else at which the daemon started. Undefined during a session. */
  disconnectedAtMs: number | undefined;
  /** Whether the node has lost its session, or has given up waiting for its first one. */
  isLeaderless: boolean;
  tasks(): readonly LocalTask[];
  /** Returns a reason if the node has no session and can serve no visitor at all. */
  visitorProblem(): Promise<string | undefined>;
}>;

/** This host's membership in a cluster; implemented by the node supervisor (agent/cluster/node). */
export interface Membership {
  localStatus(): LocalNodeStatus;
  /** Returns what this host observes without a manager. Undefined outside a cluster, and while the node is locked. */
  observer(): LocalObserver | undefined;
  /**
   * Creates a cluster and returns the node id once the manager responds. Throws ShoalError `unavailable` with Docker's
   * message if this host already belongs to a cluster.
   */
  init(request: InitRequest, signal: AbortSignal): Promise<string>;
  /** Resolves to a warning if the node has joined, but is not admitted yet or does not accept inbound connections. */
  join(request: JoinRequest, signal: AbortSignal): Promise<string | undefined>;
  /**
   * Reports whether this host is in the cluster that issued a join token. It compares the token's digest with the root
   * certificates that the node trusts, and needs no manager.
   */
  isInClusterOf(joinToken: string): Promise<boolean>;
  leave(force: boolean, signal: AbortSignal): Promise<void>;
  /** Restarts this node's components with other addresses. It needs no manager. */
  readdress(request: ReaddressRequest): Promise<void>;
  /** Reports whether this host's manager receives and acknowledges the leader's entries. */
  isFollowingLeader(signal: AbortSignal): Promise<boolean>;
  /** Makes this node switch to another cluster once that cluster accepts it. Returns at once. */
  expectHandover(handover: Handover): void;
  /**
   * Unlocks the manager with the key from `docker swarm unlock-key`. Throws `failed-precondition` if it is not locked.
   */
  unlock(key: string, signal: AbortSignal): Promise<void>;
  /** Returns undefined if this host is not a manager. */
  clusterInfo(signal: AbortSignal): Promise<ClusterInfo | undefined>;
  /** Returns the cluster networks that this host uses, which is also available on workers. Empty outside a cluster. */
  networks(): readonly Network[];
  /** Returns the hosts that take part in an overlay network that this host uses. */
  networkPeers(networkId: string): readonly Host[];
  /**
   * Announces that a task's container is about to be stopped for a restart. Returns false if no task has the container.
   * Throws ShoalError `failed-precondition` if the service would not replace the task.
   */
  expectRestart(containerId: string): boolean;
  /**
   * Finds an image with this name on another node. Returns undefined if there is none or this host is not a manager.
   */
  findImage(name: string, signal: AbortSignal): Promise<FoundImage | undefined>;
  clusterVolumePresence(): ClusterVolumePresence;
  /** Returns those of the names that belong to cluster volumes. Works on workers too. Throws if no manager responds. */
  clusterVolumeNames(names: readonly string[]): Promise<readonly string[]>;
  /** Returns the services whose specs use this host's copy of a local volume. Throws if no manager responds. */
  servicesOfVolume(name: string): Promise<VolumeUsers>;
  /**
   * Streams a backup of the cluster as encoded BackupMessages. Throws ShoalError `unavailable` if this host is not a
   * manager.
   */
  backup(signal: AbortSignal): AsyncIterable<Uint8Array>;
  /**
   * Like `init`, but starts from the state in a backup. This host becomes the first manager of the restored cluster.
   */
  restore(request: RestoreRequest, signal: AbortSignal): Promise<string>;
}

export type ListFilters = Partial<Omit<ListRequest, 'kind' | 'stale'>>;

type StoreKinds = NonNullable<StoreObject['kind']>;
export type ObjectKind = Exclude<StoreKinds['$case'], 'cluster'>;
export type WatchedKind = StoreKinds['$case'];
export type ObjectOf<K extends ObjectKind> = Extract<StoreKinds, { $case: K }>['value'];

/** Starting point of a watch: the present, a past time, or the index of the last change received. */
export type WatchStart =
  | 'now'
  | Readonly<{ kind: 'since'; ms: number }>
  | Readonly<{ kind: 'after'; index: number }>;

/**
 * Client for the cluster's control API, served by this host's manager. Reads are linearizable unless `reads` specifies
 * otherwise. Results always have the requested kind. Errors are ShoalErrors with the manager's message.
 */
export interface ControlClient {
  /** Looks up an object by full id, then by exact name, then by unique id prefix. */
  get<K extends ObjectKind>(
    kind: K,
    id: string,
    signal?: AbortSignal,
    reads?: Reads,
  ): Promise<ObjectOf<K>>;
  list<K extends ObjectKind>(
    kind: K,
    request: ListFilters,
    signal?: AbortSignal,
    reads?: Reads,
  ): Promise<
    Readonly<{
      objects: readonly ObjectOf<K>[];
      /** Task counts for each service, in the order of `objects`. Set when services are listed with `withStatus`. */
      serviceStatus: readonly ServiceStatusCount[];
    }>
  >;
  /**
   * Like `list`, but yields the objects in consecutive parts, at the consumer's pace and without decoding them up
   * front. All parts show the same cluster state. Throws if the manager fails before the last part.
   */
  listParts<K extends ObjectKind>(
    kind: K,
    request: ListFilters,
    signal?: AbortSignal,
    reads?: Reads,
  ): AsyncIterable<ListPart<ObjectOf<K>>>;
  create(object: StoreObject, signal?: AbortSignal): Promise<StoreObject>;
  update(request: UpdateRequest, signal?: AbortSignal): Promise<StoreObject>;
  remove(kind: ObjectKind, id: string, force: boolean, signal?: AbortSignal): Promise<void>;
  /** Returns the cluster object. Unlike other reads, it does not report its store index to `reads`. */
  getCluster(signal?: AbortSignal, reads?: Pick<Reads, 'stale'>): Promise<ClusterInfo>;
  updateCluster(request: UpdateClusterRequest, signal?: AbortSignal): Promise<ClusterInfo>;
  /**
   * Returns the leader's current autoscaling state for `services`, or for all autoscaled services if none are given.
   */
  autoscaling(
    request: GetAutoscalingRequest,
    signal?: AbortSignal,
  ): Promise<GetAutoscalingResponse>;
  /** Returns the HTTP routes with their recent traffic. */
  listRoutes(signal?: AbortSignal, probedServiceIds?: string[]): Promise<ListRoutesResponse>;
  listVolumeLocations(
    request: ListVolumeLocationsRequest,
    signal?: AbortSignal,
  ): Promise<ListVolumeLocationsResponse>;
  changeOneOffTask(
    request: ChangeOneOffTaskRequest,
    signal?: AbortSignal,
  ): Promise<ChangeOneOffTaskResponse>;
  changeRecovery(
    request: ChangeRecoveryRequest,
    signal?: AbortSignal,
  ): Promise<ChangeRecoveryResponse>;
  changeMaintenance(
    request: ChangeMaintenanceRequest,
    signal?: AbortSignal,
  ): Promise<ChangeMaintenanceResponse>;
  replaceVolumes(request: ReplaceVolumesRequest, signal?: AbortSignal): Promise<VolumeReplacement>;
  listBackups(request: ListBackupsRequest, signal?: AbortSignal): Promise<ListBackupsResponse>;
  changeVolumeLocation(
    request: ChangeVolumeLocationRequest,
    signal?: AbortSignal,
  ): Promise<ChangeVolumeLocationResponse>;
  /** Explains the placement of a service's tasks, and why any are pending. */
  explainService(service: string, signal?: AbortSignal): Promise<ExplainServiceResponse>;
  /** Returns the recent failures of a service's tasks. */
  /** Returns the cluster's problems. Without a leader, it returns those that the local manager last knew. */
  problems(signal?: AbortSignal): Promise<ListProblemsResponse>;
  serviceFailures(service: string, signal?: AbortSignal): Promise<GetServiceFailuresResponse>;
  /** Returns the nodes with an access log, and the services that the caller is allowed to read. */
  findAccessLogs(signal?: AbortSignal): Promise<FindAccessLogsResponse>;
  /** Returns the nodes to query for the resource usage of services. */
  findUsageNodes(
    request: FindUsageNodesRequest,
    signal?: AbortSignal,
  ): Promise<FindUsageNodesResponse>;
  /** Dry run that returns the errors that a list of changes would cause. */
  checkChanges(changes: CheckedChange[], signal?: AbortSignal): Promise<CheckChangesResponse>;
  createRelease(
    request: CreateReleaseRequest,
    signal?: AbortSignal,
  ): Promise<CreateReleaseResponse>;
  listOperations(
    request: ListOperationsRequest,
    signal?: AbortSignal,
  ): Promise<ListOperationsResponse>;
  listImbalances(
    request: ListImbalancesRequest,
    signal?: AbortSignal,
  ): Promise<ListImbalancesResponse>;
  listServerLoss(
    request: ListServerLossRequest,
    signal?: AbortSignal,
  ): Promise<ListServerLossResponse>;
  listReleases(request: ListReleasesRequest, signal?: AbortSignal): Promise<ListReleasesResponse>;
  checkDeployment(
    request: CheckDeploymentRequest,
    signal?: AbortSignal,
  ): Promise<CheckDeploymentResponse>;
  listGitSources(
    request: ListGitSourcesRequest,
    signal?: AbortSignal,
  ): Promise<ListGitSourcesResponse>;
  changeGitSource(
    request: ChangeGitSourceRequest,
    signal?: AbortSignal,
  ): Promise<ChangeGitSourceResponse>;
  cancelRelease(stack: string, signal?: AbortSignal): Promise<CancelReleaseResponse>;
  pruneReleases(
    request: PruneReleasesRequest,
    signal?: AbortSignal,
  ): Promise<RemoveReleasesResponse>;
  listStackData(request: ListStackDataRequest, signal?: AbortSignal): Promise<StackData>;
  getStackValues(
    request: GetStackValuesRequest,
    signal?: AbortSignal,
  ): Promise<StackValuesResponse>;
  updateStackValues(
    request: UpdateStackValuesRequest,
    signal?: AbortSignal,
  ): Promise<StackValuesResponse>;
  deleteStackData(request: DeleteStackDataRequest, signal?: AbortSignal): Promise<StackData>;
  removeReleases(stack: string, signal?: AbortSignal): Promise<RemoveReleasesResponse>;
  /** Dry run that returns the effect that creating or updating a service would have on its tasks. */
  planService(
    change: NonNullable<PlanServiceRequest['change']>,
    signal?: AbortSignal,
  ): Promise<PlanServiceResponse>;
  /** Returns the metrics of this host's manager. Works without a leader. */
  metrics(signal?: AbortSignal): Promise<readonly Metric[]>;
  /** Returns the CPU and memory usage by node id. Nodes that do not report usage are omitted. */
  nodeLoads(signal?: AbortSignal): Promise<GetNodeLoadsResponse>;
  certificates(signal?: AbortSignal): Promise<ListCertificatesResponse>;
  /** Marks the certificate of a route's host name for renewal. */
  renewCertificate(host: string, signal?: AbortSignal): Promise<void>;
  /** Reads an ACME directory from the leader's host. */
  readAcmeDirectory(settings: AcmeSettings, signal?: AbortSignal): Promise<AcmeDirectory>;
  alertSinks(signal?: AbortSignal): Promise<AlertSinkStatus[]>;
  /** Sends a test message from the leader. Rejects unless the service accepts the message. */
  testAlertSink(name: string, signal?: AbortSignal): Promise<void>;
  /** Returns the task counts of nodes and the reasons why services lack replicas. */
  taskSummary(signal?: AbortSignal): Promise<GetTaskSummaryResponse>;
  /** Returns one page of the dashboard's task table. */
  taskPage(request: GetTaskPageRequest, signal?: AbortSignal): Promise<GetTaskPageResponse>;
  /**
   * Issues a certificate for a user-facing server on this host, valid for the given host names and IP addresses. The
   * result includes the issuer's chain.
   */
  issueServerCertificate(csrPem: string, names: readonly string[]): Promise<string>;
  /**
   * Finds the node that runs a task's container, and records the action in the audit log. Throws ShoalError
   * `not-found`.
   */
  findTaskContainer(
    request: FindTaskContainerRequest,
    signal?: AbortSignal,
  ): Promise<TaskContainer>;
  /**
   * Finds the address at which a node serves its volumes, and records the action in the audit log. Throws ShoalError
   * `not-found`.
   */
  findVolumeHost(request: FindVolumeHostRequest, signal?: AbortSignal): Promise<TaskContainer>;
  /** Returns the key that unlocks managers. Empty if autolock is disabled. */
  unlockKey(signal: AbortSignal): Promise<Uint8Array>;
  /**
   * Streams changes until the signal aborts. Throws if the manager becomes unavailable, and throws
   * `failed-precondition` if the changes after the start index are no longer retained. A chunk without events reports
   * the index up to which all changes were delivered. In a watch that starts at a past time, such a chunk also marks
   * the end of the history.
   */
  watch(
    kinds: readonly WatchedKind[],
    start: WatchStart,
    signal: AbortSignal,
  ): AsyncIterable<WatchChunk>;
  /**
   * Streams log lines. Ends after the last line unless the subscription follows. If some logs are missing, throws after
   * the last line.
   */
  serviceLogs(
    subscription: LogSubscription,
    signal: AbortSignal,
  ): AsyncIterable<readonly LogMessage[]>;
}

/** Static facts about this host for `docker info` and `docker version`. They are read once. */
export type HostFacts = Readonly<{
  /** Identifies this daemon, in a cluster or not, for as long as its state directory exists. */
  id: string;
  containerd: Readonly<{ address: string; namespace: string }>;
  hostname: string;
  kernelVersion: string;
  operatingSystem: string;
  osVersion: string;
  /** Architecture as `uname -m` prints it, such as x86_64. */
  machine: string;
  /** Architecture as Go names it, such as amd64. */
  architecture: string;
  cpus: number;
  memoryBytes: number;
  cgroupVersion: 1 | 2;
  limits: CgroupLimits;
  stateDirectory: string;
  /** Engine labels set by the host's administrator, as `KEY=VALUE`. */
  labels: readonly string[];
  genericResources: readonly GenericResource[];
  registries: Readonly<{
    insecure: readonly string[];
    mirrors: readonly string[];
    proxies: ProxySettings;
  }>;
  /** Default log driver for tasks whose service does not specify one. */
  logDriver: string;
  /** Whether IPv4 forwarding is enabled, or Shoal enables it for the first container that needs it. */
  forwardsIpv4: boolean;
  /** Security features that apply to all containers, in addition to seccomp and AppArmor. */
  confinement?: Readonly<{ selinux: boolean; noNewPrivileges: boolean }>;
  containerdVersion: string;
  /** The OCI runtime, `crun` or `runc`. */
  ociRuntime: Readonly<{ name: string; version: string }>;
  /** Shoal's own version. */
  shoalVersion: string;
  /** Warnings about shoald's configuration, for `docker info`. */
  warnings: readonly string[];
}>;

/** One process as `ps -ef` shows it. */
export type ProcessRow = Readonly<{
  user: string;
  pid: number;
  parentPid: number;
  cpuPercent: number;
  /** Unix seconds. */
  startedAt: number;
  tty: string;
  cpuSeconds: number;
  command: string;
}>;

/** The host's process table. Processes that have exited are omitted. */
export interface ProcessTable {
  describe(pids: readonly number[]): Promise<readonly ProcessRow[]>;
  /**
   * Runs the host's `ps` with these arguments. The output covers at least the given processes. Throws ShoalError
   * `internal` with the error message of `ps`.
   */
  print(psArgs: readonly string[], pids: readonly number[]): Promise<string>;
}

import type {
  Alert,
  Autoscaling,
  CertificateIssuer,
  Cluster,
  Config,
  Credential,
  EventSink,
  GitLog,
  GitSource,
  Network,
  Node,
  Release,
  ReleaseSpec,
  RouteCertificate,
  Secret,
  Service,
  Task,
  TaskSpec,
  TaskState,
  User,
  Volume,
  VolumeClaim,
  VolumeLocation,
} from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';

export interface Tables {
  cluster: Cluster;
  node: Node;
  service: Service;
  task: Task;
  network: Network;
  secret: Secret;
  config: Config;
  autoscaling: Autoscaling;
  sink: EventSink;
  alert: Alert;
  user: User;
  credential: Credential;
  issuer: CertificateIssuer;
  certificate: RouteCertificate;
  volume: Volume;
  claim: VolumeClaim;
  location: VolumeLocation;
  release: Release;
  releaseSpec: ReleaseSpec;
  gitSource: GitSource;
  gitLog: GitLog;
}
export type TableName = keyof Tables;

/** The secondary indexes of each table. `indexes.ts` defines their keys. */
export interface IndexNames extends Record<TableName, string> {
  /**
   * `name` is the hostname, `label` holds the engine labels, and `role` is the desired role: `manager` or `worker`. The
   * only key of `raft` is `member`. `wireguardAddress` is the data path address of a node that has a WireGuard key.
   * `oomKills` has the IDs of the services with a recent OOM kill on the node.
   * `image` has the digests of the node's images that are in no registry. The only key of `overlay` is `outward-only`.
   * `storedImage` has the keys of the node's other images that services run.
   * `listener` has the ports on which the host's own programs listen, such as `tcp/22`.
   */
  node:
    | 'name'
    | 'label'
    | 'nodeLabel'
    | 'role'
    | 'raft'
    | 'overlay'
    | 'wireguardAddress'
    | 'image'
    | 'storedImage'
    | 'oomKills'
    | 'listener'
    | 'meshNumber';
  /**
   * The keys of `port` look like `tcp/80`, those of `network` are ids, and `publishMode` is `host` or `ingress`. `route`
   * has each host name with and without its path, and `ANY_ROUTE`. `routeDomain` has the wildcard that matches each
   * host name, and `routeSecret` has the names of the routes' secrets. `volume` has the sources of the cluster mounts.
   * `image` has the image keys, and `config` has the config ids, of both the current and the previous spec.
   * `runningImage` has the image keys with which tasks can start now.
   * `authTarget` has the names of the services that authenticate the routes' requests, and `networkOf` has the name of
   * the service whose network namespace the tasks join.
   */
  service:
    | 'name'
    | 'label'
    | 'port'
    | 'network'
    | 'publishMode'
    | 'networkOf'
    | 'image'
    | 'runningImage'
    | 'config'
    | 'route'
    | 'routeDomain'
    | 'routeSecret'
    | 'authTarget'
    | 'volume';
  /** The only key of `role` is `ingress`. */
  network: 'name' | 'label' | 'role';
  secret: 'name' | 'label';
  config: 'name' | 'label';
  user: 'name';
  /** The keys of `secret` are ids. `copy` has the ids of the nodes that hold a copy of a replicated volume. */
  volume: 'name' | 'label' | 'group' | 'driver' | 'secret' | 'copy';
  /** The keys are ids. */
  claim: 'volume' | 'node';
  /**
   * `volume`, `service` and `node` list the current copies by their name, their services' names, and their node or destination.
   * `name` lists the copies in every state. `current` and `formerNode` list the others by the id of the current copy and by node.
   * The keys of `state` are `moving`, `unsettled`, `transferred` and `deleting`.
   */
  location: 'volume' | 'service' | 'node' | 'name' | 'current' | 'formerNode' | 'state';
  /** The keys of `state` are the states of releases, and `expiring`. */
  release: 'stack' | 'state';
  /** `secret` has the ids of the secrets that a service's spec mounts. */
  releaseSpec: 'stack' | 'secret' | 'image';
  /** The only key of `kind` is `one-off`. */
  task: 'kind';
  cluster: never;
  autoscaling: never;
  sink: never;
  alert: never;
  credential: never;
  issuer: never;
  certificate: never;
  gitSource: never;
  gitLog: never;
}

/** The task counts of a service, or of one iteration of a job. */
export type TaskCounts = Readonly<{
  /** Tasks that have not been asked to stop, except the completed tasks of a job. */
  wanted: number;
  /** Wanted tasks that are running on a node that is not down. */
  running: number;
  completed: number;
}>;

/**
 * The tasks with one service id, and the distinct values among them with their numbers of tasks. A search checks these
 * values to skip the group. A group changes with the next commit, so do not keep it across an await.
 */
export type TaskGroup = Readonly<{
  tasks: ReadonlyMap<string, Task>;
  serviceNames: ReadonlyMap<string, number>;
  labelSets: ReadonlyMap<Task['serviceLabels'], number>;
  specs: ReadonlyMap<TaskSpec | undefined, number>;
  /** Number of tasks that should run but have not been assigned yet. */
  pending: number;
}>;

/**
 * A view of the replicated tables at `index`. Objects are immutable. Reads are synchronous, so all reads between two
 * awaits see a consistent snapshot.
 */
export interface ReadView {
  /** Raft index of the last entry applied. */
  readonly index: number;
  /** The committed data format. Reads return the current shapes even while it is older than `CURRENT_FORMAT`. */
  readonly format: number;
  get<K extends TableName>(table: K, id: string): Tables[K] | undefined;
  all<K extends TableName>(table: K): Iterable<Tables[K]>;
  /**
   * Returns the objects that pass `test`, in id order. The call only copies references. Testing and sorting happen during
   * the iteration, which can continue across awaits and does not see later commits.
   */
  sorted<K extends TableName>(table: K, test?: (object: Tables[K]) => boolean): Iterable<Tables[K]>;
  count(table: TableName): number;
  /** Looks up a service, network, secret, config, user or volume by its unique name, or a node by hostname (lowest id wins). */
  byName<K extends TableName>(table: K, name: string): Tables[K] | undefined;
  /** Returns at most `limit` objects whose id starts with `prefix`. */
  byIdPrefix<K extends TableName>(table: K, prefix: string, limit: number): readonly Tables[K][];
  /** Returns the objects whose name, as in `byName`, starts with `prefix`. */
  byNamePrefix<K extends TableName>(table: K, prefix: string): readonly Tables[K][];
  /** Returns the objects that have `key` in a secondary index, in no particular order. */
  byKey<K extends TableName>(table: K, index: IndexNames[K], key: string): readonly Tables[K][];
  countByKey<K extends TableName>(table: K, index: IndexNames[K], key: string): number;
  tasksOfService(serviceId: string): Iterable<Task>;
  tasksOfNode(nodeId: string): Iterable<Task>;
  /** Returns all tasks, grouped by service id. The service of a group may have been removed. */
  taskGroups(): Iterable<TaskGroup>;
  /** Returns the task counts of a service in constant time. `jobIteration` is undefined unless the service is a job. */
  taskCounts(serviceId: string, jobIteration: number | undefined): TaskCounts;
  countTasksInState(state: TaskState): number;
  /** Returns the single Cluster object, or undefined before bootstrap. */
  cluster(): Cluster | undefined;
}

export type Change = {
  [K in TableName]: Readonly<{
    action: 'create' | 'update' | 'remove';
    table: K;
    object: Tables[K];
    /** The object's previous value, for updates and removals. */
    previous: Tables[K] | undefined;
  }>;
}[TableName];

/** All changes of one applied entry. */
export type ChangeBatch = Readonly<{
  index: number;
  changes: readonly Change[];
  /** When the entry was proposed. It is unset for a batch that results from restoring a snapshot. */
  atMs?: number;
  /** Set if task changes were omitted. Contains the position of each change in the complete batch. */
  positions?: readonly number[];
}>;

export type WatchOptions = Readonly<{
  from?: number;
  signal: AbortSignal;
  /** If false, old batches can lack their task changes, and any number of task changes leaves the watch intact. */
  needsTasks?: boolean;
}>;

export interface WatchableStore extends ReadView {
  /** Calls `listener` synchronously after each applied entry, in order. Returns a function that unsubscribes. */
  onCommit(listener: (batch: ChangeBatch) => void): () => void;
  /**
   * Streams the batches after index `from` (by default, the current index), in order and without gaps. Throws
   * ShoalError `failed-precondition` if `from` is too old, in which case the caller must list again. A watcher that
   * falls too far behind gets `resource-exhausted` rather than missing changes.
   */
  watch(options: WatchOptions): AsyncIterable<ChangeBatch>;
}

/**
 * The only way to change the store. It works only on the leader. Each call is one Raft entry, and resolves with its
 * index once it is committed and applied locally. It throws:
 * - NotLeaderError, or ShoalError `out-of-sequence`, `already-exists` or `not-found`, if nothing was written.
 * - `resource-exhausted` if the transaction is too large or too many writes are in flight.
 * - `internal` if the transaction stops or deletes a running task without a cause (see `stop-gate.ts`), or adds a writer
 *   of some data without a permission (see `start-gate.ts`).
 * - `unknown-outcome` if the write may or may not take effect.
 */
export interface Writer {
  write(actions: readonly StoreAction[], signal?: AbortSignal): Promise<number>;
}

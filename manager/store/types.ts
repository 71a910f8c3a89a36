import type {
  Alert,
  Autoscaling,
  Cluster,
  Config,
  Credential,
  EventSink,
  Network,
  Node,
  Secret,
  Service,
  Task,
  User,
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
}
export type TableName = keyof Tables;

/**
 * A view of the replicated tables at `index`. Objects are immutable. Reads are synchronous, so all reads between two
 * awaits see a consistent snapshot.
 */
export interface ReadView {
  /** Raft index of the last entry applied. */
  readonly index: number;
  get<K extends TableName>(table: K, id: string): Tables[K] | undefined;
  all<K extends TableName>(table: K): Iterable<Tables[K]>;
  count(table: TableName): number;
  /** Looks up a service, network, secret, config or user by its unique name, or a node by hostname (lowest id wins). */
  byName<K extends TableName>(table: K, name: string): Tables[K] | undefined;
  /** Returns at most `limit` objects whose id starts with `prefix`. */
  byIdPrefix<K extends TableName>(table: K, prefix: string, limit: number): readonly Tables[K][];
  tasksOfService(serviceId: string): Iterable<Task>;
  tasksOfNode(nodeId: string): Iterable<Task>;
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
}>;

export interface WatchableStore extends ReadView {
  /** Calls `listener` synchronously after each applied entry, in order. Returns a function that unsubscribes. */
  onCommit(listener: (batch: ChangeBatch) => void): () => void;
  /**
   * Streams the batches after index `from` (by default, the current index), in order and without gaps. Throws
   * ShoalError `failed-precondition` if `from` is too old, in which case the caller must list again. A watcher that
   * falls too far behind gets `resource-exhausted` rather than missing changes.
   */
  watch(options: { from?: number; signal: AbortSignal }): AsyncIterable<ChangeBatch>;
}

/**
 * The only way to change the store. It works only on the leader. Each call is one Raft entry, and resolves with its
 * index once it is committed and applied locally. It throws:
 * - NotLeaderError, or ShoalError `out-of-sequence`, `already-exists` or `not-found`, if nothing was written.
 * - `resource-exhausted` if the transaction is too large or too many writes are in flight.
 * - `unknown-outcome` if the write may or may not take effect.
 */
export interface Writer {
  write(actions: readonly StoreAction[], signal?: AbortSignal): Promise<number>;
}

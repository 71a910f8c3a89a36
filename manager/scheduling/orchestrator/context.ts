import type { AdjustTime } from '../../../shared/clock-steps.ts';
import type { LogDriver, Node, Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Unit } from '../../model/loop/loop.ts';
import type { Presence } from '../../model/loop/presence.ts';
import type { StorageView } from '../../model/volumes/claims.ts';
import type { LocationView } from '../../model/volumes/locations/copies.ts';
import type { StopCause } from '../../safety/causes.ts';
import type { ReadView } from '../../store/types.ts';
import type { DirtyCheck } from './dirty.ts';

/**
 * When a task started running and exited, by the leader's clock. A field is unset if this leader did not observe it.
 */
export type TaskLifetime = Readonly<{ runningSinceMs?: number; endedAtMs?: number }>;

/** A task's recent CPU usage and its open connections. The connections are unknown on the host's network. */
export type TaskActivity = Readonly<{ cpuCores: number; connections: number | undefined }>;

/** The cluster state that reconciling a service depends on, as of the start of a round. */
export interface ClusterContext {
  /** The store, for the rules of `manager/safety`. The tasks of the service that is being reconciled come from its draft. */
  readonly view: ReadView;
  readonly presence?: Presence | undefined;
  readonly nowMs: number;
  /** Converts a stored time to the clock of `nowMs`. The other times of this interface are already converted. */
  readonly adjust: AdjustTime;
  /** When this manager became the leader. */
  readonly leadingSinceMs: number;
  /** Number of tasks kept per slot, including the current one. A negative value keeps all. */
  readonly historyLimit: number;
  readonly defaultLogDriver: LogDriver | undefined;
  /** The cluster volumes and their claims. If undefined, they are ignored. */
  readonly storage?: StorageView | undefined;
  /** The records of local volumes. If undefined, they are ignored. */
  readonly locations?: LocationView | undefined;
  node(id: string): Node | undefined;
  nodes(): Iterable<Node>;
  /** Returns the earliest time at which the tasks of a down node can be replaced. */
  mayReplaceAtMs(nodeId: string): number;
  /** Returns when the node went down, or undefined if it is not down. */
  downSinceMs(nodeId: string): number | undefined;
  /** Returns how long this leader has seen the node down, by the monotonic clock, or 0 if it is not down. */
  downForMs(nodeId: string): number;
  /** Returns a task's observed lifetime. It is tracked only while the service is being updated. */
  lifetime(taskId: string): TaskLifetime | undefined;
  /** Reports whether another service joins the network namespace of this one. If undefined, none does. */
  sharesNetwork?(serviceName: string): boolean;
  /** Returns a task's activity. It is measured only for autoscaled services. */
  activityOf?(task: Task): TaskActivity | undefined;
  /**
   * Returns how many of `count` tasks are expected to fit in addition to the replicas of a replicated service. If undefined,
   * all do.
   */
  roomFor?(service: Service, count: number): number;
  newId(): string;
}

/** The context for reconciling one service. */
export type ServiceContext = Readonly<{
  cluster: ClusterContext;
  nowMs: number;
  dirty: DirtyCheck;
  /** Returns why a task must move to another node although it has not failed, if it must. */
  leaving: (task: Task) => Departure | undefined;
}>;

/** After `untilMs`, the task no longer waits for its replacement. It still waits for the availability rule. */
export type Departure = Readonly<{ cause: StopCause; untilMs: number }>;

export function isDirty(context: ServiceContext, task: Task): boolean {
  return context.dirty.isDirty(task, nodeOf(context, task));
}

export function nodeOf({ cluster }: ServiceContext, task: Task): Node | undefined {
  return task.nodeId === '' ? undefined : cluster.node(task.nodeId);
}

/** The store writes for one service, and when to reconcile the service again even if nothing changes. */
export type Outcome = Readonly<{ units: readonly Unit[]; wakeAtMs: number | undefined }>;

/** Returns when this leader saw a running task start, or else the time of the task's status. */
export function runningSinceMs({ id, status }: Task, { cluster, nowMs }: ServiceContext): number {
  return cluster.lifetime(id)?.runningSinceMs ?? Math.min(nowMs, cluster.adjust(status?.atMs ?? 0));
}

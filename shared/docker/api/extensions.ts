// The responses of the routes that Shoal adds to Docker's API.
import type { LoadHistoryJson, NodeAccountJson } from './advice.ts';
import type { Integer, StringMap } from './common.ts';
import type { TaskJson } from './swarm.ts';

export type AutoscalingJson = Readonly<{
  ServiceID: string;
  ServiceName: string;
  Replicas: number;
  ReadyTasks: number;
  SetByHand: boolean;
  /**
   * `Settings` are the declared settings, and `Effective` adds the defaults. Both are absent if the service is not
   * autoscaled.
   */
  Settings?: StringMap;
  Effective?: StringMap;
  Last?: ScaleRecordJson;
  /** A new reading of each external source, if `sources` was requested. */
  Sources?: readonly Readonly<{ Name: string; Value?: number; Error?: string }>[];
  /** Absent if the forecast is disabled. */
  Forecast?: Readonly<{ Messages: readonly string[] }>;
  Capacity?: Readonly<{ TaskRate: number; PeakRate: number; PeakAt: string }>;
  Records: readonly ScaleRecordJson[];
  History?: LoadHistoryJson;
}>;

export type ScaleRecordJson = Readonly<{
  At: string;
  From: number;
  To: number;
  Reason: string;
  Message: string;
  Metrics: readonly ReadingJson[];
  Proposed: number;
  Stabilized: number;
  Limited: number;
  Held: boolean;
  Replay?: Readonly<{ Again?: ScaleRecordJson; Differs: readonly string[] }>;
}>;

export type ReadingJson = Readonly<{
  Name: string;
  Value?: number;
  Target: number;
  Ratio?: number;
  Counted: number;
  Missing: number;
  NotReady: number;
  Proposal?: number;
  Error?: string;
}>;

/** One finding in the response of `GET /doctor`. */
export type FindingJson = Readonly<{
  /** Name of the check, such as `overlay`. */
  Check: string;
  /** `ok`, `warning` or `problem`. */
  Level: string;
  Text: string;
  /** Empty if the level is `ok`. */
  Remedy: string;
  /** The address of the manager or the host that the node cannot reach. */
  Address?: string;
}>;

export type TaskSummaryJson = Readonly<{
  /** The number of tasks that have not terminated, and their reservations. Nodes without such tasks are omitted. */
  Nodes: readonly Readonly<{
    NodeID: string;
    /** Number of tasks that have not terminated. */
    Tasks: Integer;
    /** Sum of the CPU reservations of these tasks. */
    NanoCPUs: number;
    /** Sum of the memory reservations of these tasks. */
    MemoryBytes: number;
  }>[];
  /** The reasons why services have fewer running tasks than desired. */
  Problems: readonly Readonly<{ ServiceID: string; Reason: string }>[];
  /** Changes whenever a stored node changes. */
  NodesVersion: string;
}>;

/** One page of tasks, and the number of tasks that match the search for each filter. */
export type TaskPageJson = Readonly<{
  /** Number of tasks that match the search. */
  All: Integer;
  /** Number of failed tasks that match the search. */
  Bad: Integer;
  /** Number of tasks that match the search and are not running yet. */
  Busy: Integer;
  Tasks: readonly TaskJson[];
}>;

/** The current resource usage of a node, including processes that are not tasks. */
export type NodeLoadJson = Readonly<{
  NodeID: string;
  /** Fraction of all CPUs in use. */
  CPU: number;
  /** Fraction of memory in use. */
  Memory: number;
  /** Absent if the leader has just been elected. */
  Account?: NodeAccountJson;
}>;

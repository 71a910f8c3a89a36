// The responses of the routes that Shoal adds to Docker's API.
import type { LoadHistoryJson } from './advice.ts';
import type { StringMap } from './common.ts';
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
  /** Absent if the forecast is disabled. */
  Forecast?: Readonly<{ Messages: readonly string[] }>;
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
  Check: string;
  Level: string;
  Text: string;
  Remedy: string;
  /** The address of the manager or the host that the node cannot reach. */
  Address?: string;
}>;

export type TaskSummaryJson = Readonly<{
  /** The number of tasks that have not terminated, and their reservations. Nodes without such tasks are omitted. */
  Nodes: readonly Readonly<{
    NodeID: string;
    Tasks: number;
    NanoCPUs: number;
    MemoryBytes: number;
  }>[];
  /** The reasons why services have fewer running tasks than desired. */
  Problems: readonly Readonly<{ ServiceID: string; Reason: string }>[];
  /** Changes whenever a stored node changes. It is absent if the dashboard computed the summary itself. */
  NodesVersion?: string;
}>;

/** One page of tasks, and the number of tasks that match the search for each filter. */
export type TaskPageJson = Readonly<{
  All: number;
  Bad: number;
  Busy: number;
  Tasks: readonly TaskJson[];
}>;

/** The current resource usage of a node, including processes that are not tasks. */
export type NodeLoadJson = Readonly<{
  NodeID: string;
  /** Fraction of all CPUs in use. */
  CPU: number;
  /** Fraction of memory in use. */
  Memory: number;
}>;

// The responses of the routes that diagnose a service: its failures, its recent load and its resource recommendation.
import type { ReasonJson } from '../../reasons/encoding.ts';
import type { Integer, Timestamp } from './common.ts';

export type FailureCause = 'exit' | 'out-of-memory' | 'unhealthy' | 'rejected' | 'error';

/** The response of `GET /services/{id}/failures`. */
export type FailuresJson = Readonly<{
  ServiceID: string;
  ServiceName: string;
  /** The manager's time, so that clients with a wrong clock show correct durations. */
  Now: Timestamp;
  /** Number of recent failures in the task history. */
  Failures: Integer;
  /** True if the task history limit has removed further recent failures. */
  Truncated: boolean;
  /** At most five replicas, with unrecovered ones first. */
  Slots: readonly FailedSlotJson[];
  /** Number of affected replicas that were omitted. */
  MoreSlots: Integer;
  /** The end of the log of the first slot's failed task. */
  Log?: FailureLogJson;
}>;

export type FailedSlotJson = Readonly<{
  /** The task that failed most recently. */
  TaskID: string;
  /** The name that `docker service ps` shows. */
  Name: string;
  Hostname: string;
  At: Timestamp;
  Cause: FailureCause;
  ExitCode?: Integer;
  /** The signal that an exit code above 128 stands for. */
  Signal?: string;
  MemoryLimitBytes?: Integer;
  Error: string;
  Reason?: ReasonJson;
  /** Number of recent failures of this replica. */
  Failures: Integer;
  /**
   * The state of the replacement. `abandoned` means that the restart policy allows none, and `stopped` that none is
   * needed. `kept` means that the task that the failed one was to replace keeps running. A failed `pre_start` step is `paused` while it holds up the update, and `superseded` afterwards.
   */
  Outcome: string;
  /** The restart delay, while the outcome is `waiting`. */
  BackoffMs?: Integer;
  /** The end of the restart delay. */
  NextAttempt?: Timestamp;
}>;

/** `Note` explains why lines are missing. */
export type FailureLogJson = Readonly<{
  TaskID: string;
  /** At most 500 bytes of each line, without control characters. */
  Lines: readonly string[];
  /** Why lines are missing. */
  Note?: string;
}>;

/** The autoscaler's readings at regular intervals, oldest first. Null marks an interval without a reading. */
export type LoadHistoryJson = Readonly<{
  Start: string;
  IntervalMs: number;
  Replicas: readonly (number | null)[];
  Metrics: readonly Readonly<{
    Name: string;
    Values: readonly (number | null)[];
    Loads: readonly (number | null)[];
  }>[];
}>;

/** Maximum number of services in one request to `GET /recommendations`. */
export const MAX_RECOMMENDED_SERVICES = 20;

/** The resources of a task, named as in Docker's `TaskTemplate.Resources`. A setting without a value is absent. */
export type TaskResourcesJson = Readonly<
  Record<'Reservations' | 'Limits', Readonly<{ NanoCPUs?: Integer; MemoryBytes?: Integer }>>
>;

export type PercentilesJson = Readonly<Record<'P50' | 'P90' | 'P99' | 'Peak', number>>;

/** One element of the response of `GET /recommendations`. */
export type RecommendationJson = Readonly<{
  ServiceID: string;
  ServiceName: string;
  /** The service's key in its Compose file. */
  ComposeService: string;
  /** `none` means too little data. */
  Confidence: 'none' | 'low' | 'medium' | 'high';
  Current: TaskResourcesJson;
  /** A setting is absent if there is too little data for it. */
  Recommended: TaskResourcesJson;
  Evidence: Readonly<{
    From?: Timestamp;
    To?: Timestamp;
    Samples: Integer;
    /** Usage per task in cores. */
    CPU?: PercentilesJson;
    /** Working set per task in bytes. */
    Memory?: PercentilesJson;
    /** Fraction of the scheduling periods in which the current CPU limit throttled a task. */
    Throttled?: number;
    OOMKills: Integer;
    /** The highest memory usage at which a process was killed. */
    OOMKillBytes?: Integer;
  }>;
  Nodes: Readonly<{
    /** Number of nodes that returned usage of the service. */
    Reporting: Integer;
    /** Number of nodes with tasks of the service that were not queried. */
    Skipped: Integer;
    /** Nodes with tasks of the service that are unreachable. */
    Missing: readonly Readonly<{ NodeID: string; Hostname: string; Reason: string }>[];
  }>;
  Notes: readonly string[];
}>;

/** Maximum number of services in one request to `GET /cluster/service-usage`. */
export const MAX_MEASURED_SERVICES = 50;

/** One element of the response of `GET /cluster/service-usage`. A figure that is unknown is absent. */
export type ServiceUsageJson = Readonly<{
  ServiceID: string;
  /** The number of tasks that the figures include. */
  Tasks: Integer;
  /** The sum of the tasks' usage, in cores. */
  CPU?: number;
  /** The sum of the tasks' working sets. */
  MemoryBytes?: Integer;
  /** The largest working set of a task. */
  MaxMemoryBytes?: Integer;
  /** Why tasks are missing from the figures. */
  Warnings: readonly string[];
}>;

/** The length and the number of the steps in each range of `GET /cluster/usage-history`. */
export const HISTORY_RANGES = {
  day: { stepMs: 60_000, steps: 1_440 },
  week: { stepMs: 15 * 60_000, steps: 672 },
} as const;
export type HistoryRange = keyof typeof HISTORY_RANGES;

/** The response of `GET /cluster/usage-history`. It covers all tasks of a service, or all processes of a node. */
export type UsageHistoryJson = Readonly<{
  /** The start of the first step. */
  Start: Timestamp;
  StepSeconds: Integer;
  /** The average of each step in cores, or null if nothing was recorded. */
  CPU: readonly (number | null)[];
  /** The average of each step, or null if nothing was recorded. */
  MemoryBytes: readonly (number | null)[];
  /** Oldest first. */
  Marks: readonly UsageMarkJson[];
  /** Names the nodes whose part is missing. */
  Warnings: readonly string[];
}>;

/** An OOM kill, or the first start of a task of a new version. */
export type UsageMarkJson = Readonly<{
  At: Timestamp;
  Kind: 'release' | 'oom-kill';
  /** Absent if the service was removed or is outside of the caller's scope. */
  ServiceID?: string;
}>;

/** The response of `GET /services/{id}/explain`. */
export type ExplanationJson = Readonly<{
  ServiceName: string;
  Nodes: readonly Readonly<{
    Hostname: string;
    Refusal?: string;
    TasksOfService: number;
    Tasks: number;
    Next: boolean;
    Account?: NodeAccountJson;
  }>[];
  Tasks: readonly Readonly<{ Name: string; State: string; Hostname?: string; Reason: string }>[];
  MoreTasks: number;
  /** The moves that automatic rebalancing would make, or the reason why it makes none. */
  Rebalancing?: string;
  /** The state or result of the latest update's canary. */
  Canary?: string;
  /** Describes the tasks that were killed during recent scale-downs. */
  KilledTasks?: string;
  /** Set if one copy of the service's data keeps several replicas on one node. It includes the remedy. */
  OneCopy?: string;
  /** The version that new tasks get after a failed update. */
  FailedUpdate?: string;
  /** The memory that one task is expected to use, and where that figure comes from. */
  ExpectedSize?: string;
}>;

/** The scheduler's account of a node's memory. A figure that is unknown is absent. */
export type NodeAccountJson = Readonly<{
  TotalBytes: Integer;
  /** The part of the total that the host, Shoal and standalone containers need. */
  SetAsideBytes?: Integer;
  /** The sum of the tasks' reservations. */
  ReservedBytes: Integer;
  /** The sum of the tasks' expected sizes. Absent if none of the tasks has a measured size. */
  ExpectedBytes?: Integer;
  /** The number of tasks that count with an assumed size, because their service has no measurement yet. */
  UnmeasuredTasks: Integer;
}>;

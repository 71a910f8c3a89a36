// The responses of the routes that diagnose a service: its failures, its recent load and its resource recommendation.
import type { ReasonJson } from '../../reasons/encoding.ts';

export type FailureCause = 'exit' | 'out-of-memory' | 'unhealthy' | 'rejected' | 'error';

/** The response of `GET /services/{id}/failures`. */
export type FailuresJson = Readonly<{
  ServiceID: string;
  ServiceName: string;
  /** The manager's time, so that clients with a wrong clock show correct durations. */
  Now: string;
  Failures: number;
  /** True if the task history limit has removed further recent failures. */
  Truncated: boolean;
  Slots: readonly FailedSlotJson[];
  MoreSlots: number;
  /** The end of the log of the first slot's failed task. */
  Log?: FailureLogJson;
}>;

export type FailedSlotJson = Readonly<{
  TaskID: string;
  Name: string;
  Hostname: string;
  At: string;
  Cause: FailureCause;
  ExitCode?: number;
  Signal?: string;
  MemoryLimitBytes?: number;
  Error: string;
  Reason?: ReasonJson;
  Failures: number;
  Outcome: string;
  BackoffMs?: number;
  NextAttempt?: string;
}>;

/** `Note` explains why lines are missing. */
export type FailureLogJson = Readonly<{ TaskID: string; Lines: readonly string[]; Note?: string }>;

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
  Record<'Reservations' | 'Limits', Readonly<{ NanoCPUs?: number; MemoryBytes?: number }>>
>;

export type PercentilesJson = Readonly<Record<'P50' | 'P90' | 'P99' | 'Peak', number>>;

/** One element of the response of `GET /recommendations`. */
export type RecommendationJson = Readonly<{
  ServiceID: string;
  ServiceName: string;
  /** The service's key in its Compose file. */
  ComposeService: string;
  Confidence: 'none' | 'low' | 'medium' | 'high';
  Current: TaskResourcesJson;
  Recommended: TaskResourcesJson;
  Evidence: Readonly<{
    From?: string;
    To?: string;
    Samples: number;
    /** Usage per task in cores. */
    CPU?: PercentilesJson;
    /** Working set per task in bytes. */
    Memory?: PercentilesJson;
    /** Fraction of the scheduling periods in which the current CPU limit throttled a task. */
    Throttled?: number;
    OOMKills: number;
    /** The highest memory usage at which a process was killed. */
    OOMKillBytes?: number;
  }>;
  Nodes: Readonly<{
    Reporting: number;
    Skipped: number;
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
  Tasks: number;
  /** The sum of the tasks' usage, in cores. */
  CPU?: number;
  /** The sum of the tasks' working sets. */
  MemoryBytes?: number;
  /** The largest working set of a task. */
  MaxMemoryBytes?: number;
  /** Why tasks are missing from the figures. */
  Warnings: readonly string[];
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
  }>[];
  Tasks: readonly Readonly<{ Name: string; State: string; Hostname?: string; Reason: string }>[];
  MoreTasks: number;
  /** The rebalancing status, for services whose labels enable rebalancing. */
  Rebalancing?: string;
  /** The state or result of the latest update's canary. */
  Canary?: string;
}>;

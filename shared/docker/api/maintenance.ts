/** The response of `GET /cluster/maintenance`. */
export type MaintenanceJson = Readonly<{
  /** The current plan, or the last one. */
  Plan?: MaintenancePlanJson | undefined;
  Window?: RebootWindowJson | undefined;
  Nodes: readonly MaintenanceNodeJson[];
}>;

export type RebootWindowJson = Readonly<{
  Times: string;
  TimeZone: string;
  TimeoutMs?: number | undefined;
  LBDelayMs?: number | undefined;
}>;

export type MaintenancePlanJson = Readonly<{
  ID: string;
  Kind: string;
  State: string;
  Message: string;
  Version: string;
  StartedAt: string;
  Scheduled: boolean;
  AllowDowntime?: boolean;
}>;

export type MaintenanceNodeJson = Readonly<{
  ID: string;
  Hostname: string;
  Manager: boolean;
  Version: string;
  /** False if the node's version is too old for maintenance plans. */
  FollowsPlans: boolean;
  /** Why the host refuses an `upgrade` or a `reboot`, by the kind of plan. */
  Refusals?: Readonly<Record<string, string>>;
  NeedsReboot: boolean;
  /** Empty if the plan does not include the node. */
  Phase: string;
  Note: string;
  Error: string;
}>;

/** What the reboot or removal of a node would do. The action `preview` of `POST /cluster/maintenance` returns it. */
export type NodePreviewJson = Readonly<{
  ID: string;
  Hostname: string;
  /** Why the plan would skip the node. */
  SkipReason: string;
  /** Why the node would have to wait. */
  Obstacle: string;
  Interruptions: readonly InterruptionJson[];
}>;

/** The tasks of one service that stop before a replacement runs. */
export type InterruptionJson = Readonly<{
  Service: string;
  StoppedTasks: number;
  RemainingReplicas: number;
  Replicas: number;
  /** True if the tasks restart on the node after its reboot. False if they restart on another node before it. */
  WaitsForNode: boolean;
}>;

export const MAINTENANCE_PATH = '/cluster/maintenance';

/** The response of `GET /cluster/maintenance`. */
export type MaintenanceJson = Readonly<{
  /** The current plan, or the last one. */
  Plan?: MaintenancePlanJson | undefined;
  Window?: Readonly<{ Times: string; TimeZone: string }> | undefined;
  Nodes: readonly MaintenanceNodeJson[];
}>;

export type MaintenancePlanJson = Readonly<{
  ID: string;
  Kind: string;
  State: string;
  Message: string;
  Version: string;
  StartedAt: string;
  Scheduled: boolean;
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

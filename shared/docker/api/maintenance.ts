import type { Integer, Timestamp } from './common.ts';

/** The response of `GET /cluster/maintenance`. */
export type MaintenanceJson = Readonly<{
  /** The current plan, or the last one. */
  Plan?: MaintenancePlanJson | undefined;
  Window?: RebootWindowJson | undefined;
  /** The data format of the cluster's state. */
  Format?: Integer | undefined;
  Nodes: readonly MaintenanceNodeJson[];
}>;

export type RebootWindowJson = Readonly<{
  Times: string;
  TimeZone: string;
  TimeoutMs?: Integer | undefined;
  LBDelayMs?: Integer | undefined;
}>;

export type MaintenancePlanJson = Readonly<{
  ID: string;
  /** `upgrade` or `reboot`. */
  Kind: string;
  /** `running`, `paused`, `stopped`, `cancelling`, `cancelled` or `completed`. */
  State: string;
  /** Why the plan has stopped, or why it cannot start the next node. */
  Message: string;
  /** The version of an upgrade. */
  Version: string;
  /** When the plan was started. */
  StartedAt: Timestamp;
  /** Whether the reboot window has started the plan. */
  Scheduled: boolean;
  /** Whether the plan ignores the availability of services. */
  AllowDowntime?: boolean;
}>;

export type MaintenanceNodeJson = Readonly<{
  ID: string;
  Hostname: string;
  Manager: boolean;
  /** The node's version of Shoal. */
  Version: string;
  /** Always true. Without it, a client of 0.7.0 would upgrade the node over SSH. */
  FollowsPlans: boolean;
  /** Why the host refuses an `upgrade` or a `reboot`, by the kind of plan. */
  Refusals?: Readonly<Record<string, string>>;
  NeedsReboot: boolean;
  /** Empty if the plan does not include the node. */
  Phase: string;
  /** The reason why the node is waiting or is skipped. */
  Note: string;
  /** Why the node has stopped the plan. */
  Error: string;
}>;

/** A preview of the reboot or removal of a node. The action `preview` of `POST /cluster/maintenance` returns it. */
export type NodePreviewJson = Readonly<{
  ID: string;
  Hostname: string;
  /** Why the plan would skip the node. */
  SkipReason: string;
  /** Why the node would have to wait. */
  Obstacle: string;
  /** Set if the node's tasks are not expected to fit in the memory of the other nodes. */
  Warning?: string;
  Interruptions: readonly InterruptionJson[];
  /** Present in the preview of a removal. */
  Loss?: NodeLossJson;
  /** The services whose tasks a drain stops without a replacement. Present in the preview of a removal, if there are any. */
  Stops?: readonly Readonly<{ Service: string; Cause: string }>[];
}>;

/** The tasks of one service that stop before a replacement runs. */
export type InterruptionJson = Readonly<{
  /** The service's name. */
  Service: string;
  /** Number of tasks that stop before a replacement runs. */
  StoppedTasks: Integer;
  /** Number of ready replicas that keep running meanwhile. */
  RemainingReplicas: Integer;
  /** The service's replica count. */
  Replicas: Integer;
  /** True if the tasks restart on the node after its reboot. False if they restart on another node before it. */
  WaitsForNode: boolean;
}>;

export const MAINTENANCE_PATH = '/cluster/maintenance';

/** The data that is lost with a node, unless it moves first. */
export type NodeLossJson = Readonly<{
  /** `Kind` is `volume`, `path`, or `copy` for a replicated volume that has no other current copy. */
  Data: readonly Readonly<{ Kind: string; Name: string }>[];
  /** Open questions about the mounts of the node's services. */
  Doubts: readonly string[];
  /** Absent if the node has not reported its data yet. */
  Inventory?: InventoryJson;
}>;

/** The storage of a node that holds data or can hold it. */
export type InventoryJson = Readonly<{
  Items: readonly InventoryItemJson[];
  /** Why the node can have further data. */
  Unknown?: string;
}>;

export type InventoryItemJson = Readonly<{
  /** `anonymous` is an anonymous volume, `path` a host path, and `files` a directory outside a container's mounts. */
  Kind: 'volume' | 'anonymous' | 'path' | 'replicated' | 'files';
  NodeID: string;
  Name: string;
  /** `unknown` counts as data. */
  Content: 'data' | 'unknown';
  /** `current` is the recorded copy of its services, and `own` is in use without a record. The services of a `left` copy use another one. */
  Role: 'current' | 'own' | 'left' | 'set-aside' | 'unused';
  Services: readonly string[];
  /** The name of a standalone container that uses it. */
  Container: string;
  /** The other nodes that are up and have the same content. */
  OtherNodeIDs: readonly string[];
  /** The time of the last backup, or 0. */
  BackupAtMs: number;
  /** Whether the node has confirmed that no file has changed since that backup. */
  BackupIsCurrent: boolean;
}>;

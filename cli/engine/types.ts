/** The parts of the Engine API's objects that the CLI prints. */
export type NodeJson = Readonly<{
  ID: string;
  Spec: Readonly<{ Role: string; Availability: string }>;
  Description: Readonly<{ Hostname: string; Engine: Readonly<{ EngineVersion: string }> }>;
  Status: Readonly<{ State: string; Addr: string; DiskPressure?: boolean; OutwardOnly?: boolean }>;
  ManagerStatus?: Readonly<{ Leader?: boolean; Reachability: string }>;
}>;

export type ServiceJson = Readonly<{
  ID: string;
  Version: Readonly<{ Index: number }>;
  Spec: ServiceSpecJson;
  /** Run times of a job. `LastExecution` is set if it has run, and `NextExecution` if it has a schedule. */
  JobStatus?: Readonly<{ LastExecution?: string; NextExecution?: string }>;
  UpdateStatus?: Readonly<{ State: string; Message: string }>;
  Endpoint?: Readonly<{ Ports?: readonly PortJson[] | null }>;
  ServiceStatus?: Readonly<{
    RunningTasks: number;
    DesiredTasks: number;
    CompletedTasks?: number;
  }>;
}>;
type ContainerSpecJson = Readonly<{
  Image: string;
  Mounts?: readonly Readonly<{ Type: string; Source?: string }>[] | null;
}>;
export type ServiceSpecJson = Readonly<{
  Name: string;
  Labels?: Readonly<Record<string, string>>;
  Mode: Readonly<{
    Replicated?: Readonly<{ Replicas: number }>;
    Global?: object;
    ReplicatedJob?: Readonly<{ MaxConcurrent?: number; TotalCompletions?: number }>;
    GlobalJob?: object;
  }>;
  TaskTemplate: Readonly<{
    ContainerSpec: ContainerSpecJson;
    ForceUpdate?: number;
  }>;
}>;
export type PortJson = Readonly<{ Protocol: string; TargetPort: number; PublishedPort: number }>;

export type TaskJson = Readonly<{
  ID: string;
  ServiceID: string;
  Slot?: number;
  NodeID?: string;
  Spec: Readonly<{ ContainerSpec: ContainerSpecJson }>;
  Status: Readonly<{
    State: string;
    Timestamp: string;
    Err?: string;
    ContainerStatus?: Readonly<{ ContainerID: string }>;
  }>;
  DesiredState: string;
}>;

export type NetworkJson = Readonly<{ Id: string; Name: string; Driver: string; Scope: string }>;
export type ContainerJson = Readonly<{
  Id: string;
  Image: string;
  Command: string;
  Status: string;
  Names: readonly string[];
}>;
export type ImageJson = Readonly<{ Id: string; RepoTags: readonly string[] | null; Size: number }>;
export type InfoJson = Readonly<{
  Name: string;
  ServerVersion: string;
  Containers: number;
  Images: number;
  Swarm: Readonly<{
    NodeID: string;
    NodeAddr: string;
    LocalNodeState: string;
    ControlAvailable: boolean;
    Nodes?: number;
    Managers?: number;
  }>;
}>;
export type SwarmJson = Readonly<{ JoinTokens: Readonly<{ Worker: string; Manager: string }> }>;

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
export type RecordJson = Readonly<{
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
  Replay?: Readonly<{ Again?: RecordJson; Differs: readonly string[] }>;
}>;
export type AutoscalingJson = Readonly<{
  ServiceName: string;
  Replicas: number;
  ReadyTasks: number;
  SetByHand: boolean;
  /**
   * `Settings` are the declared settings, and `Effective` adds the defaults. Both are absent if the service is not
   * autoscaled.
   */
  Settings?: Readonly<Record<string, string>>;
  Effective?: Readonly<Record<string, string>>;
  Last?: RecordJson;
  Records: readonly RecordJson[];
}>;

/** One finding in the response of `GET /doctor`. */
export type FindingJson = Readonly<{ Check: string; Level: string; Text: string; Remedy: string }>;

/** The parts of the Engine API's objects that the page reads. */
export type Labels = Readonly<Record<string, string>>;

export type PortJson = Readonly<{
  Protocol?: string;
  TargetPort: number;
  PublishedPort?: number;
  PublishMode?: string;
}>;

export type ServiceJson = Readonly<{
  ID: string;
  Version: Readonly<{ Index: number }>;
  UpdatedAt?: string;
  Spec: ServiceSpecJson;
  PreviousSpec?: object;
  Endpoint?: Readonly<{ Ports?: readonly PortJson[] | null }>;
  UpdateStatus?: Readonly<{ State?: string; Message?: string }>;
  /** The reason why the service's addresses or ports could not be allocated. */
  AllocationError?: string;
  ServiceStatus?: Readonly<{ RunningTasks: number; DesiredTasks: number; CompletedTasks?: number }>;
}>;

export type ServiceSpecJson = Readonly<{
  Name: string;
  Labels?: Labels;
  Mode: Readonly<{
    Replicated?: Readonly<{ Replicas?: number }>;
    Global?: object;
    ReplicatedJob?: Readonly<{ MaxConcurrent?: number; TotalCompletions?: number }>;
    GlobalJob?: object;
  }>;
  TaskTemplate: Readonly<{
    ForceUpdate?: number;
    ContainerSpec?: Readonly<{ Image?: string }>;
  }>;
}>;

type ResourcesJson = Readonly<{ NanoCPUs?: number; MemoryBytes?: number }>;

export type TaskJson = Readonly<{
  ID: string;
  ServiceID?: string;
  Slot?: number;
  NodeID?: string;
  DesiredState: string;
  Spec: Readonly<{ Resources?: Readonly<{ Reservations?: ResourcesJson }> }>;
  Status: Readonly<{
    Timestamp: string;
    State: string;
    Message?: string;
    Err?: string;
    ContainerStatus?: Readonly<{ ContainerID?: string }>;
  }>;
}>;

export type NodeJson = Readonly<{
  ID: string;
  Version: Readonly<{ Index: number }>;
  Spec: Readonly<{ Role: string; Availability: string; Labels?: Labels }>;
  Description: Readonly<{
    Hostname?: string;
    Resources?: ResourcesJson;
    Platform?: Readonly<{ Architecture?: string; OS?: string }>;
    Engine?: Readonly<{ EngineVersion?: string; Labels?: Labels }>;
  }>;
  Status: Readonly<{ State: string; Addr?: string; Message?: string }>;
  ManagerStatus?: Readonly<{ Leader?: boolean; Reachability: string }>;
}>;

export type NetworkJson = Readonly<{
  Id: string;
  Name: string;
  Driver: string;
  Scope: string;
  Created?: string;
  Internal?: boolean;
  Attachable?: boolean;
  Ingress?: boolean;
  Labels?: Labels | null;
  IPAM?: Readonly<{ Config?: readonly Readonly<{ Subnet?: string }>[] | null }>;
}>;

export type VolumeJson = Readonly<{
  Name: string;
  Driver: string;
  Mountpoint?: string;
  CreatedAt?: string;
  Labels?: Labels | null;
}>;

/** A secret or config. The API never returns the data of a secret. */
export type FileJson = Readonly<{
  ID: string;
  CreatedAt?: string;
  UpdatedAt?: string;
  Spec: Readonly<{ Name: string; Labels?: Labels | null }>;
}>;

export type ContainerJson = Readonly<{
  Id: string;
  Names: readonly string[];
  Image: string;
  State: string;
  Status: string;
  Created: number;
  Labels?: Labels | null;
  Ports?: readonly Readonly<{ PrivatePort: number; PublicPort?: number; Type: string }>[] | null;
}>;

export type EventJson = Readonly<{
  Type: string;
  Action: string;
  Actor: Readonly<{ ID: string; Attributes?: Readonly<Record<string, string>> }>;
  timeNano: number;
  time: number;
}>;

export type ScaleRecordJson = Readonly<{
  At: string;
  From: number;
  To: number;
  Reason: string;
  Message: string;
  Held: boolean;
  Metrics: readonly Readonly<{ Name: string; Ratio?: number; Error?: string }>[];
}>;

export type AutoscalingJson = Readonly<{
  ServiceID: string;
  ServiceName: string;
  Replicas: number;
  Settings?: Readonly<Record<string, string>>;
  Last?: ScaleRecordJson;
  Records: readonly ScaleRecordJson[];
}>;

/** The current resource usage of a node, including processes that are not tasks. */
export type NodeLoadJson = Readonly<{
  NodeID: string;
  /** Fraction of all CPUs in use. */
  CPU: number;
  /** Fraction of memory in use. */
  Memory: number;
}>;

// The Engine API's JSON types for a service spec. All durations are in nanoseconds.
import type { DriverJson, StringMap } from './common.ts';

export type ServiceSpecJson = Readonly<{
  Name: string;
  Labels?: StringMap;
  Mode: ServiceModeJson;
  TaskTemplate: TaskSpecJson;
  UpdateConfig?: UpdateConfigJson;
  RollbackConfig?: UpdateConfigJson;
  /** Docker's API before version 1.44 can have the networks here instead of in `TaskTemplate`. */
  Networks?: readonly NetworkAttachmentJson[];
  EndpointSpec?: Readonly<{ Mode?: string; Ports?: readonly PortJson[] }>;
  /** Not in Docker's API. An update that omits the field keeps the current steps. */
  PreStart?: readonly PreStartStepJson[];
}>;

export type PreStartStepJson = Pick<
  ContainerSpecJson,
  'Image' | 'Command' | 'Args' | 'Env' | 'Dir' | 'User'
> &
  Readonly<{ Privileged?: boolean; Timeout?: number }>;

export type ServiceModeJson = Readonly<{
  Replicated?: Readonly<{ Replicas?: number }>;
  Global?: object;
  ReplicatedJob?: Readonly<{ MaxConcurrent?: number; TotalCompletions?: number }>;
  GlobalJob?: object;
}>;

export type TaskSpecJson = Readonly<{
  /** Absent if `Runtime` is not a container, as for a plugin or a network attachment. */
  ContainerSpec?: ContainerSpecJson;
  Runtime?: string;
  Resources?: Readonly<{
    Limits?: ResourcesJson;
    Reservations?: ResourcesJson;
    SwapBytes?: number;
    MemorySwappiness?: number;
  }>;
  RestartPolicy?: Readonly<{
    Condition?: string;
    Delay?: number;
    MaxAttempts?: number;
    Window?: number;
  }>;
  Placement?: PlacementJson;
  Networks?: readonly NetworkAttachmentJson[];
  LogDriver?: DriverJson;
  ForceUpdate?: number;
}>;

export type PlacementJson = Readonly<{
  Constraints?: readonly string[];
  Preferences?: readonly Readonly<{ Spread?: Readonly<{ SpreadDescriptor: string }> }>[];
  MaxReplicas?: number;
  Platforms?: readonly Readonly<{ Architecture?: string; OS?: string }>[];
}>;

export type NetworkAttachmentJson = Readonly<{
  Target: string;
  Aliases?: readonly string[];
  DriverOpts?: StringMap;
}>;

export type ResourcesJson = Readonly<{
  NanoCPUs?: number;
  MemoryBytes?: number;
  Pids?: number;
  GenericResources?: readonly Readonly<{
    NamedResourceSpec?: Readonly<{ Kind: string; Value: string }>;
    DiscreteResourceSpec?: Readonly<{ Kind: string; Value: number }>;
  }>[];
}>;

export type UpdateConfigJson = Readonly<{
  Parallelism?: number;
  Delay?: number;
  FailureAction?: string;
  Monitor?: number;
  MaxFailureRatio?: number;
  Order?: string;
}>;

export type MountJson = Readonly<{
  Type?: string;
  Source?: string;
  Target?: string;
  ReadOnly?: boolean;
  Consistency?: string;
  BindOptions?: Readonly<{
    Propagation?: string;
    CreateMountpoint?: boolean;
    NonRecursive?: boolean;
    ReadOnlyNonRecursive?: boolean;
    ReadOnlyForceRecursive?: boolean;
  }>;
  TmpfsOptions?: Readonly<{
    SizeBytes?: number;
    Mode?: number;
    /** Mount options, such as `["exec"]` or `["uid", "1000"]`. */
    Options?: readonly (readonly string[])[];
  }>;
  VolumeOptions?: Readonly<{
    NoCopy?: boolean;
    Subpath?: string;
    Labels?: StringMap;
    DriverConfig?: DriverJson;
  }>;
  ClusterOptions?: object;
}>;

/** The use of a secret or config by a service. */
export type FileReferenceJson = Readonly<{
  File?: Readonly<{ Name: string; UID: string; GID: string; Mode: number }>;
  SecretID?: string;
  SecretName?: string;
  ConfigID?: string;
  ConfigName?: string;
  /** Set instead of `File` for a config that the runtime uses, such as a credential spec. */
  Runtime?: object;
}>;

export type PrivilegesJson = Readonly<{
  NoNewPrivileges?: boolean;
  CredentialSpec?: object | null;
  /** `Profile` is in base64. */
  Seccomp?: Readonly<{ Mode?: string; Profile?: string }>;
  AppArmor?: Readonly<{ Mode?: string }>;
  SELinuxContext?: Readonly<{
    Disable: boolean;
    User: string;
    Role: string;
    Type: string;
    Level: string;
  }> | null;
}>;

export type ContainerSpecJson = Readonly<{
  Image?: string;
  Labels?: StringMap;
  Command?: readonly string[];
  Args?: readonly string[];
  Hostname?: string;
  Env?: readonly string[];
  Dir?: string;
  User?: string;
  Groups?: readonly string[];
  OomScoreAdj?: number;
  StopSignal?: string;
  StopGracePeriod?: number;
  TTY?: boolean;
  OpenStdin?: boolean;
  ReadOnly?: boolean;
  Init?: boolean;
  Hosts?: readonly string[];
  DNSConfig?: Readonly<{
    Nameservers?: readonly string[];
    Search?: readonly string[];
    Options?: readonly string[];
  }>;
  Sysctls?: StringMap;
  CapabilityAdd?: readonly string[];
  CapabilityDrop?: readonly string[];
  Ulimits?: readonly Readonly<{ Name: string; Soft: number; Hard: number }>[];
  Healthcheck?: Readonly<{
    Test?: readonly string[];
    Interval?: number;
    Timeout?: number;
    StartPeriod?: number;
    StartInterval?: number;
    Retries?: number;
  }>;
  Privileges?: PrivilegesJson;
  Mounts?: readonly MountJson[];
  Secrets?: readonly FileReferenceJson[];
  Configs?: readonly FileReferenceJson[];
}>;

export type PortJson = Readonly<{
  Name?: string;
  Protocol?: string;
  TargetPort?: number;
  PublishedPort?: number;
  PublishMode?: string;
}>;

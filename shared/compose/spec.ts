/** The parts of the Engine API's service spec that Compose files can express. */
export type Words = Readonly<Record<string, string>>;

export type ResourcesSpec = Readonly<{
  NanoCPUs?: number;
  MemoryBytes?: number;
  Pids?: number;
  GenericResources?: readonly Readonly<{
    NamedResourceSpec?: Readonly<{ Kind: string; Value: string }>;
    DiscreteResourceSpec?: Readonly<{ Kind: string; Value: number }>;
  }>[];
}>;

export type UpdateSpec = Readonly<{
  Parallelism?: number;
  Delay?: number;
  FailureAction?: string;
  Monitor?: number;
  MaxFailureRatio?: number;
  Order?: string;
}>;

export type MountSpec = Readonly<{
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
    Labels?: Words;
    DriverConfig?: Readonly<{ Name?: string; Options?: Words }>;
  }>;
}>;

/** The values of `bind.recursive` with their API fields. `enabled` is the default and has no field. */
export const BIND_RECURSIVE = [
  ['disabled', 'NonRecursive'],
  ['writable', 'ReadOnlyNonRecursive'],
  ['readonly', 'ReadOnlyForceRecursive'],
] as const;

/** Reports whether a mount has tmpfs options, which only the Compose key `tmpfs` can express. */
export function hasTmpfsOptions({ TmpfsOptions }: MountSpec): boolean {
  return (TmpfsOptions?.Options?.length ?? 0) > 0;
}

export type FileReference = Readonly<{
  File?: Readonly<{ Name: string; UID: string; GID: string; Mode: number }>;
  SecretID?: string;
  SecretName?: string;
  ConfigID?: string;
  ConfigName?: string;
}>;

export type PrivilegesSpec = Readonly<{
  NoNewPrivileges?: boolean;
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

export type ContainerSpec = Readonly<{
  Image?: string;
  Labels?: Words;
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
  Sysctls?: Words;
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
  Privileges?: PrivilegesSpec;
  Mounts?: readonly MountSpec[];
  Secrets?: readonly FileReference[];
  Configs?: readonly FileReference[];
}>;

export type PortSpec = Readonly<{
  Protocol?: string;
  TargetPort?: number;
  PublishedPort?: number;
  PublishMode?: string;
}>;

export type ServiceSpec = Readonly<{
  Name: string;
  Labels?: Words;
  Mode?: Readonly<{
    Replicated?: Readonly<{ Replicas?: number }>;
    Global?: object;
    ReplicatedJob?: Readonly<{ MaxConcurrent?: number; TotalCompletions?: number }>;
    GlobalJob?: object;
  }>;
  TaskTemplate: Readonly<{
    ContainerSpec?: ContainerSpec;
    Resources?: Readonly<{
      Limits?: ResourcesSpec;
      Reservations?: ResourcesSpec;
      SwapBytes?: number;
      MemorySwappiness?: number;
    }>;
    RestartPolicy?: Readonly<{
      Condition?: string;
      Delay?: number;
      MaxAttempts?: number;
      Window?: number;
    }>;
    Placement?: Readonly<{
      Constraints?: readonly string[];
      Preferences?: readonly Readonly<{ Spread?: Readonly<{ SpreadDescriptor: string }> }>[];
      MaxReplicas?: number;
      Platforms?: readonly Readonly<{ Architecture?: string; OS?: string }>[];
    }>;
    Networks?: readonly Readonly<{
      Target?: string;
      Aliases?: readonly string[];
      DriverOpts?: Words;
    }>[];
    LogDriver?: Readonly<{ Name?: string; Options?: Words }>;
  }>;
  UpdateConfig?: UpdateSpec;
  RollbackConfig?: UpdateSpec;
  EndpointSpec?: Readonly<{ Mode?: string; Ports?: readonly PortSpec[] }>;
}>;

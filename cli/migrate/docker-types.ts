/** The fields of Docker's API objects that `shoal migrate` reads. All other fields are passed through unchanged. */

export type Labels = Readonly<Record<string, string>>;

export type DockerInfo = Readonly<{
  ID: string;
  Name: string;
  ServerVersion: string;
  LoggingDriver?: string;
  SecurityOptions?: readonly string[] | null;
  Swarm: Readonly<{ NodeID: string; LocalNodeState: string; ControlAvailable: boolean }>;
}>;

export type Port = Readonly<{
  Protocol?: string;
  TargetPort?: number;
  PublishedPort?: number;
  PublishMode?: string;
}>;

type FileReference = Readonly<{ SecretID?: string; ConfigID?: string; Runtime?: object }> & object;
export type SecretReference = FileReference & Readonly<{ SecretID?: string; SecretName: string }>;
export type ConfigReference = FileReference & Readonly<{ ConfigID?: string; ConfigName: string }>;

export type Mount = Readonly<{
  Type?: string;
  Source?: string;
  Target?: string;
  ReadOnly?: boolean;
  VolumeOptions?: Readonly<{
    NoCopy?: boolean;
    DriverConfig?: Readonly<{ Name?: string; Options?: Labels | null }> | null;
  }> | null;
}>;

export type NetworkTarget = Readonly<{ Target: string; DriverOpts?: Labels | null }>;

export type Mode = Readonly<{
  Replicated?: Readonly<{ Replicas?: number }>;
  Global?: object;
  ReplicatedJob?: object;
  GlobalJob?: object;
}>;

export type Placement = Readonly<{ Constraints?: readonly string[] | null }>;

export type ServiceSpec = Readonly<{
  Name: string;
  Labels?: Labels | null;
  Mode?: Mode;
  Networks?: readonly NetworkTarget[] | null;
  EndpointSpec?: Readonly<{ Ports?: readonly Port[] | null }>;
  TaskTemplate: Readonly<{
    Runtime?: string;
    LogDriver?: Readonly<{ Name?: string }> | null;
    Networks?: readonly NetworkTarget[] | null;
    Placement?: Placement | null;
    ContainerSpec?: Readonly<{
      Image: string;
      /** In nanoseconds. */
      StopGracePeriod?: number;
      Secrets?: readonly SecretReference[] | null;
      Configs?: readonly ConfigReference[] | null;
      Mounts?: readonly Mount[] | null;
      Privileges?: Readonly<{ CredentialSpec?: object | null }> | null;
    }>;
  }>;
}>;

export type Service = Readonly<{
  ID: string;
  Version: Readonly<{ Index: number }>;
  Spec: ServiceSpec;
}>;

export type Task = Readonly<{
  ServiceID: string;
  NodeID?: string;
  DesiredState: string;
  Status: Readonly<{
    State: string;
    Err?: string;
    ContainerStatus?: Readonly<{ ContainerID?: string }>;
  }>;
}>;

export type Node = Readonly<{
  ID: string;
  Version: Readonly<{ Index: number }>;
  Spec: Readonly<{ Name?: string; Role: string; Availability: string; Labels?: Labels | null }>;
  Description: Readonly<{ Hostname: string }>;
  Status: Readonly<{ Addr?: string }>;
  ManagerStatus?: Readonly<{ Addr?: string }>;
}>;

/** A config or secret. The API never returns the data of a secret. */
export type NamedFile = Readonly<{
  ID: string;
  Spec: Readonly<{
    Name: string;
    Labels?: Labels | null;
    Data?: string;
    Templating?: object | null;
    Driver?: Readonly<{ Name?: string }> | null;
  }>;
}>;

export type AddressPool = Readonly<{ Subnet?: string }>;

export type Network = Readonly<{
  Id: string;
  Name: string;
  Scope: string;
  Driver: string;
  EnableIPv6?: boolean;
  Internal?: boolean;
  Attachable?: boolean;
  Ingress?: boolean;
  ConfigOnly?: boolean;
  ConfigFrom?: Readonly<{ Network?: string }>;
  IPAM?: Readonly<{ Driver?: string; Config?: readonly AddressPool[] | null }>;
  Options?: Labels | null;
  Labels?: Labels | null;
}>;

export type Volume = Readonly<{
  Name: string;
  Driver: string;
  Labels?: Labels | null;
  Options?: Labels | null;
  CreatedAt?: string;
}>;

export type Image = Readonly<{
  Id: string;
  RepoTags?: readonly string[] | null;
  RepoDigests?: readonly string[] | null;
  Size: number;
}>;

export type Endpoint = Readonly<{
  NetworkID?: string;
  Aliases?: readonly string[] | null;
  Links?: readonly string[] | null;
  DriverOpts?: Labels | null;
  IPAMConfig?: Readonly<{
    IPv4Address?: string;
    IPv6Address?: string;
    LinkLocalIPs?: readonly string[];
  }> | null;
  MacAddress?: string;
  GwPriority?: number;
}>;

export type PortBindings = Readonly<
  Record<string, readonly Readonly<{ HostIp?: string; HostPort?: string }>[] | null>
>;

/** The response of `GET /containers/{id}/json`. */
export type Container = Readonly<{
  Id: string;
  Name: string;
  /** The image ID. */
  Image: string;
  Path?: string;
  Args?: readonly string[] | null;
  State: Readonly<{ Running: boolean; Status?: string; StartedAt?: string; ExitCode?: number }>;
  Config: Readonly<{
    Image: string;
    Hostname?: string;
    Entrypoint?: readonly string[] | null;
    Labels?: Labels | null;
  }>;
  HostConfig: Readonly<{
    AutoRemove?: boolean;
    Binds?: readonly string[] | null;
    Mounts?: readonly Mount[] | null;
    NetworkMode?: string;
    PidMode?: string;
    IpcMode?: string;
    UTSMode?: string;
    UsernsMode?: string;
    Tmpfs?: Labels | null;
    SecurityOpt?: readonly string[] | null;
    CapAdd?: readonly string[] | null;
    CapDrop?: readonly string[] | null;
    PidsLimit?: number | null;
    MemorySwappiness?: number | null;
    Links?: readonly string[] | null;
    VolumesFrom?: readonly string[] | null;
    Runtime?: string;
    PortBindings?: PortBindings | null;
    RestartPolicy?: Readonly<{ Name?: string; MaximumRetryCount?: number }>;
    MaskedPaths?: readonly string[] | null;
    ReadonlyPaths?: readonly string[] | null;
  }>;
  Mounts?: readonly Readonly<{
    Type: string;
    Name?: string;
    Source?: string;
    Driver?: string;
    Destination: string;
    RW?: boolean;
  }>[];
  NetworkSettings: Readonly<{ Networks?: Readonly<Record<string, Endpoint>> | null }>;
}>;

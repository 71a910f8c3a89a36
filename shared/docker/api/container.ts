import type { StringMap } from './common.ts';
import type { MountJson } from './service-spec.ts';

/** An item in the response of `GET /containers/json`. */
export type ContainerJson = Readonly<{
  Id: string;
  Names: readonly string[];
  Image: string;
  Command: string;
  State: string;
  Status: string;
  Created: number;
  Labels?: StringMap | null;
  Mounts?: readonly Readonly<{ Type: string; Name?: string; Source: string; RW: boolean }>[] | null;
  Ports?: readonly Readonly<{ PrivatePort: number; PublicPort?: number; Type: string }>[] | null;
}>;

/** The response of `GET /containers/{id}/json`. */
export type ContainerInspectJson = Readonly<{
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
    Cmd?: readonly string[] | null;
    Labels?: StringMap | null;
  }>;
  HostConfig: Readonly<{
    AutoRemove?: boolean;
    Binds?: readonly string[] | null;
    Mounts?: readonly MountJson[] | null;
    Devices?: readonly Readonly<{ PathOnHost: string; CgroupPermissions?: string }>[] | null;
    NetworkMode?: string;
    PidMode?: string;
    IpcMode?: string;
    UTSMode?: string;
    UsernsMode?: string;
    Tmpfs?: StringMap | null;
    SecurityOpt?: readonly string[] | null;
    CapAdd?: readonly string[] | null;
    CapDrop?: readonly string[] | null;
    PidsLimit?: number | null;
    MemorySwappiness?: number | null;
    Links?: readonly string[] | null;
    VolumesFrom?: readonly string[] | null;
    Runtime?: string;
    PortBindings?: PortBindingsJson | null;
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
  NetworkSettings: Readonly<{ Networks?: Readonly<Record<string, EndpointJson>> | null }>;
}>;

export type EndpointJson = Readonly<{
  NetworkID?: string;
  Aliases?: readonly string[] | null;
  Links?: readonly string[] | null;
  DriverOpts?: StringMap | null;
  IPAMConfig?: Readonly<{
    IPv4Address?: string;
    IPv6Address?: string;
    LinkLocalIPs?: readonly string[];
  }> | null;
  MacAddress?: string;
  GwPriority?: number;
}>;

export type PortBindingsJson = Readonly<
  Record<string, readonly Readonly<{ HostIp?: string; HostPort?: string }>[] | null>
>;

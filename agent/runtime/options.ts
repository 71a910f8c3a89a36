/** What a container may ask for beyond the usual. Absent everywhere: Docker's default. */

export type ContainerSecurity = Readonly<{
  /** All capabilities and devices, and nothing that confines it but what is named here. */
  privileged?: boolean;
  noNewPrivileges?: boolean;
  /** `unconfined`, or a profile as Docker's JSON. */
  seccomp?: string;
  /** `unconfined`, or the name of a profile that the host has loaded. */
  apparmor?: string;
  /** Parts of its SELinux context: `disable`, `type:T`, `level:L`, `user:U`, `role:R`, `filetype:T`. */
  labels?: readonly string[];
  maskedPaths?: readonly string[];
  readonlyPaths?: readonly string[];
  /** It may write below /sys/fs/cgroup. */
  writableCgroups?: boolean;
}>;

/** Set by the host's administrator, for containers that say nothing else. */
export type ContainerDefaults = Readonly<{ noNewPrivileges?: boolean; shmBytes?: number }>;

/** Another container's, by its id. */
type OfContainer = `container:${string}`;

export type ContainerNamespaces = Readonly<{
  pid?: 'host' | OfContainer;
  /** `none` has no /dev/shm; others may join one that is `shareable`. */
  ipc?: 'private' | 'none' | 'shareable' | 'host' | OfContainer;
  uts?: 'host';
  cgroup?: 'host' | 'private';
}>;

export type DeviceMapping = Readonly<{
  /** A device of the host, or a folder of them. */
  source: string;
  target: string;
  /** Some of `rwm`: read, write, make nodes of it. */
  access: string;
}>;

export type ContainerDevices = Readonly<{
  mappings: readonly DeviceMapping[];
  /** As in the kernel's devices.allow: `c 1:3 rwm`, `b *:* r`. */
  rules: readonly string[];
  /** Names in the host's CDI specifications: `vendor.com/class=name`. */
  cdi: readonly string[];
  gpus: readonly GpuRequest[];
  /** Named resources that the scheduler gave to a task. Those that a CDI file describes are devices. */
  reserved?: readonly NamedResource[];
}>;

export type NamedResource = Readonly<{ kind: string; name: string }>;

export type GpuRequest = Readonly<{
  /** -1: all. */
  count: number;
  ids: readonly string[];
  /** Sets of which one is enough; for the message where there is no GPU. */
  capabilities: readonly (readonly string[])[];
}>;

/** Limits of block devices, by their paths on the host. */
export type BlockLimits = Readonly<{
  /** Of all devices, relative to other containers: 10 to 1000. */
  weight?: number;
  weights?: Readonly<Record<string, number>>;
  readBytes?: Readonly<Record<string, number>>;
  writeBytes?: Readonly<Record<string, number>>;
  readOperations?: Readonly<Record<string, number>>;
  writeOperations?: Readonly<Record<string, number>>;
}>;

import type { DeviceMapping } from '../../../shared/model/container/devices.ts';

/** Security options of a container. Every omitted field has Docker's default value. */

export type ContainerSecurity = Readonly<{
  /** Grants all capabilities and devices, and disables all confinement that the other fields do not set explicitly. */
  privileged?: boolean;
  noNewPrivileges?: boolean;
  /** `unconfined`, or a seccomp profile in Docker's JSON format. */
  seccomp?: string;
  /** `unconfined`, or the name of a profile that the host has loaded. */
  apparmor?: string;
  /** SELinux label options: `disable`, `type:T`, `level:L`, `user:U`, `role:R` or `filetype:T`. */
  labels?: readonly string[];
  maskedPaths?: readonly string[];
  readonlyPaths?: readonly string[];
  /** Mounts /sys/fs/cgroup read-write. */
  writableCgroups?: boolean;
}>;

export const OCI_RUNTIMES = ['crun', 'runc'] as const;
export type OciRuntimeName = (typeof OCI_RUNTIMES)[number];

/** Host-wide defaults for containers that do not set these options. */
export type ContainerDefaults = Readonly<{ noNewPrivileges?: boolean; shmBytes?: number }>;

/** The namespace of another container, identified by its ID. */
type ContainerNamespaceRef = `container:${string}`;

export type ContainerNamespaces = Readonly<{
  pid?: 'host' | ContainerNamespaceRef;
  /** With `none`, the container has no /dev/shm. With `shareable`, other containers can join its IPC namespace. */
  ipc?: 'private' | 'none' | 'shareable' | 'host' | ContainerNamespaceRef;
  uts?: 'host';
  cgroup?: 'host' | 'private';
}>;

export type ContainerDevices = Readonly<{
  mappings: readonly DeviceMapping[];
  /** Device cgroup rules in devices.allow format, such as `c 1:3 rwm` or `b *:* r`. */
  rules: readonly string[];
  /** CDI device names in the form `vendor.com/class=name`. */
  cdi: readonly string[];
  gpus: readonly GpuRequest[];
  /**
   * Named resources that the scheduler assigned to a task. A resource is injected as a device if a CDI file describes
   * it.
   */
  reserved?: readonly NamedResource[];
}>;

export type NamedResource = Readonly<{ kind: string; name: string }>;

export type GpuRequest = Readonly<{
  /** Number of GPUs, or -1 for all. */
  count: number;
  ids: readonly string[];
  /** Alternative sets of required capabilities. They are used only in the error message for a host without GPUs. */
  capabilities: readonly (readonly string[])[];
}>;

/** Block I/O limits. The per-device limits are keyed by the device's host path. */
export type BlockLimits = Readonly<{
  /** Weight on all devices relative to other containers, from 10 to 1000. */
  weight?: number;
  weights?: Readonly<Record<string, number>>;
  readBytes?: Readonly<Record<string, number>>;
  writeBytes?: Readonly<Record<string, number>>;
  readOperations?: Readonly<Record<string, number>>;
  writeOperations?: Readonly<Record<string, number>>;
}>;

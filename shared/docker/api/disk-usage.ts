import type { Integer } from './common.ts';

/** The route of `shoal node df`. */
export const DISK_USAGE_PATH = '/cluster/disk-usage';

export const STORE_NAMES = [
  'container-images',
  'service-images',
  'unused-images',
  'build-cache',
  'build-contexts',
  'build-history',
  'shipped-files',
  'container-files',
  'container-logs',
  'task-logs',
  'access-log',
  'volumes',
  'cluster-state',
  'restic-cache',
  'packages',
  'plugins',
] as const;

export type StoreName = (typeof STORE_NAMES)[number];

export type DiskJson = Readonly<{
  Path: string;
  SizeBytes: Integer;
  FreeBytes: Integer;
  /** The free space at which Shoal stops writing. */
  KeptBytes: Integer;
}>;

/** A later version can report names that are not in `STORE_NAMES`. `UsedBytes` is absent if it is unknown. */
export type StoreJson = Readonly<{
  /**
   * One of container-images, service-images, unused-images, build-cache, build-contexts, build-history,
   * shipped-files, container-files, container-logs, task-logs, access-log, volumes, cluster-state, restic-cache,
   * packages, plugins. Later versions can add names.
   */
  Name: string;
  /** Absent if the size could not be measured in time. */
  UsedBytes?: Integer;
  LimitBytes?: Integer;
}>;

/** `Unused` is true if it is known that no container and no service uses the volume. */
export type DiskVolumeJson = Readonly<{
  Name: string;
  /** Absent if the size could not be measured in time. */
  UsedBytes?: Integer;
  /** True if it is known that no container or service uses it. */
  Unused: boolean;
}>;

export type HostDiskUsageJson = Readonly<{
  Disks: readonly DiskJson[];
  /** Empty for a caller without the hosts permission. */
  Stores: readonly StoreJson[];
  /** The local volumes. Without the hosts permission, only those in the caller's scope. */
  Volumes: readonly DiskVolumeJson[];
}>;

/** A node has either `Usage` or the `Problem` that makes its usage unknown. `ID` is empty outside of a cluster. */
export type NodeDiskUsageJson = Readonly<{
  ID: string;
  Hostname: string;
  Usage?: HostDiskUsageJson;
  /** Why the usage is unknown. */
  Problem?: string;
}>;

export type DiskUsageJson = Readonly<{
  Nodes: readonly NodeDiskUsageJson[];
  Warnings: readonly string[];
}>;

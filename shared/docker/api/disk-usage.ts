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
  SizeBytes: number;
  FreeBytes: number;
  /** The free space at which Shoal stops writing. */
  KeptBytes: number;
}>;

/** A later version can report names that are not in `STORE_NAMES`. `UsedBytes` is absent if it is unknown. */
export type StoreJson = Readonly<{ Name: string; UsedBytes?: number; LimitBytes?: number }>;

/** `Unused` is true if it is known that no container and no service uses the volume. */
export type DiskVolumeJson = Readonly<{ Name: string; UsedBytes?: number; Unused: boolean }>;

export type HostDiskUsageJson = Readonly<{
  Disks: readonly DiskJson[];
  /** Empty for a caller without the hosts permission. */
  Stores: readonly StoreJson[];
  Volumes: readonly DiskVolumeJson[];
}>;

/** A node has either `Usage` or the `Problem` that makes its usage unknown. `ID` is empty outside of a cluster. */
export type NodeDiskUsageJson = Readonly<{
  ID: string;
  Hostname: string;
  Usage?: HostDiskUsageJson;
  Problem?: string;
}>;

export type DiskUsageJson = Readonly<{
  Nodes: readonly NodeDiskUsageJson[];
  Warnings: readonly string[];
}>;

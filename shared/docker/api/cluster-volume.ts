import type { StringMap } from './common.ts';

export type TopologyJson = Readonly<{ Segments?: StringMap }>;

export type ClusterVolumeSpecJson = Readonly<{
  Group?: string;
  AccessMode?: Readonly<{
    Scope?: string;
    Sharing?: string;
    MountVolume?: Readonly<{ FsType?: string; MountFlags?: readonly string[] }>;
    BlockVolume?: object;
  }>;
  AccessibilityRequirements?: Readonly<{
    Requisite?: readonly TopologyJson[];
    Preferred?: readonly TopologyJson[];
  }>;
  CapacityRange?: Readonly<{ RequiredBytes?: number; LimitBytes?: number }>;
  Secrets?: readonly Readonly<{ Key: string; Secret: string }>[];
  Availability?: string;
  Source?: Readonly<{ Volume: string; Snapshot: string }>;
}>;

/** The body of `POST /volumes/create` for a cluster volume. */
export type ClusterVolumeBody = Readonly<{
  Name: string;
  Driver: string;
  DriverOpts: StringMap;
  Labels: StringMap;
  ClusterVolumeSpec: ClusterVolumeSpecJson;
}>;

export type SnapshotJson = Readonly<{
  ID: string;
  Name: string;
  CreatedAt: string;
  SizeBytes: number;
  Ready: boolean;
  PendingDelete?: boolean;
  Problem?: string;
}>;

/** The `ClusterVolume` field of a volume. */
export type ClusterVolumeJson = Readonly<{
  ID: string;
  Version: Readonly<{ Index: number }>;
  Spec: ClusterVolumeSpecJson;
  Info?: Readonly<{ CapacityBytes?: number; VolumeID?: string }>;
  PublishStatus?: readonly Readonly<{ NodeID: string; State: string; Problem?: string }>[];
  Problem?: string;
  PendingDelete?: boolean;
  Expanding?: boolean;
  Snapshots?: readonly SnapshotJson[];
  Replication?: Readonly<{ Current: readonly string[]; Promoting?: string }>;
}>;

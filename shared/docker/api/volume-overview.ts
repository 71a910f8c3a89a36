import type { Integer, StringMap } from './common.ts';

export const VOLUME_HEALTHS = ['healthy', 'degraded', 'waiting', 'creating', 'removing'] as const;
export type VolumeHealth = (typeof VOLUME_HEALTHS)[number];

/**
 * Whether services use a node's copy of a local volume. `outdated` was replaced by a move or by `--keep-data`, `left behind` has the data from
 * before a failover, and `not current` is any other volume whose name has a record on another node.
 */
export type CopyState = 'current' | 'outdated' | 'left behind' | 'not current';

/** A service that mounts a volume. `NameInFile` is the key of a named volume, the source of a bind, or the path in the container. */
export type VolumeUserJson = Readonly<{
  Service: string;
  Stack: string;
  /** The key of a named volume, the source of a bind, or the path in the container. */
  NameInFile: string;
}>;

/** Why the backup schedule leaves a volume out. */
export type Omission =
  | 'not selected'
  | 'excluded'
  | 'anonymous'
  | 'external storage'
  | 'block device'
  | 'not mounted'
  | 'unwritten'
  | 'outdated'
  | 'left behind';

/** Identifies the backups of a local volume by the keys in their names (see `shared/backups/series.ts`). */
export type VolumeSeriesJson = Readonly<{
  /** The key of the node in the names of backups. */
  NodeKey: string;
  /** Empty if the volume has no record. */
  DataKey: string;
  /** True if the backups of other nodes that have no data key can be from before a move of this volume. */
  Follows: boolean;
  /** The nodes that have, or can have, another volume with this name. */
  OtherNodeKeys: readonly string[];
  /** The other records with this name. */
  OtherDataKeys: readonly string[];
  /** The nodes on which a failover left data of this volume behind. */
  LeftNodeKeys: readonly string[];
  /** The Unix time in milliseconds at which an earlier volume with this name was deleted. Its backups form another series. */
  SinceMs?: Integer;
  /** Set if the volume continues the series of the replicated volume that it was converted from. */
  WasReplicated?: true;
  /** The nodes whose copy a move has outdated. */
  MovedNodeKeys: readonly string[];
  /** The copies with data of their own that services no longer use. */
  Abandoned: readonly Readonly<{
    NodeKey: string;
    /** Unix time in milliseconds. */
    UntilMs: Integer;
    /** Set if services have returned to the data that this copy had replaced. It is the time of that failover. */
    SinceMs?: Integer;
  }>[];
}>;

/** A volume in the response of `GET /cluster/volumes`. Figures that are unknown are omitted. */
export type VolumeRowJson = Readonly<{
  /** Empty for a volume that belongs to one host. */
  ID: string;
  Name: string;
  Driver: string;
  Labels: StringMap;
  /** `Role` is `local`, `attached`, `primary` or `copy`. */
  Nodes: readonly Readonly<{
    ID: string;
    Hostname: string;
    /** `local`, `attached`, `primary` or `copy`. */
    Role: string;
  }>[];
  /** Omitted for a volume that has no record. */
  Copy?: CopyState;
  /** Set for a bind that has only its shipped files, and for an empty volume of an image. Neither holds data. */
  Unwritten?: true;
  SizeBytes?: Integer;
  UsedBytes?: Integer;
  FreeBytes?: Integer;
  /** `healthy`, `degraded`, `waiting`, `creating` or `removing`. */
  Health: VolumeHealth;
  /** The reason for the health. */
  Message: string;
  /** Set if a device, a file server or a plugin has the files of a host's volume. */
  External?: true;
  /** Whether the volume is a block device. */
  Block?: true;
  /** `Users` and `Backup` are present if a manager responds to a request with `backups`. */
  Users?: readonly VolumeUserJson[];
  /** Set if the request has `unused`, and it is known that no service and no standalone container mounts the volume. */
  Unused?: true;
  /**
   * For an outdated copy that nothing mounts, the name of the volume that has replaced it. Set only together with `Users`, and
   * only while the current copies of that volume are available.
   */
  ReplacedBy?: string;
  Backup?: Readonly<{
    /** Why the backup schedule leaves the volume out. */
    Omitted?: Omission;
    /** Unix time of the last scheduled backup, in milliseconds. */
    LastAtMs?: Integer;
    /** For a cluster volume, as in `Series`. */
    SinceMs?: Integer;
    Series?: VolumeSeriesJson;
  }>;
}>;

export type VolumeOverviewJson = Readonly<{
  /** The node that responded. */
  NodeID: string;
  Volumes: readonly VolumeRowJson[];
  /** The host paths that services can write, as `NameInFile`. Present together with `Users`. */
  HostPaths?: readonly VolumeUserJson[];
  /** Why the list can be incomplete, such as a node that did not respond. */
  Warnings: readonly string[];
  /** Set if the caller lacks the permission to use hosts, without which no local volume is listed. */
  OmitsLocal?: true;
  /** The entries of `Warnings` that concern one node, if there are any. */
  NodeWarnings?: readonly Readonly<{ NodeID: string; Warning: string }>[];
}>;

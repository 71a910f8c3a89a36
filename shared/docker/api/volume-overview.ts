import type { StringMap } from './common.ts';

export const VOLUME_HEALTHS = ['healthy', 'degraded', 'waiting', 'creating', 'removing'] as const;
export type VolumeHealth = (typeof VOLUME_HEALTHS)[number];

/**
 * Whether services use a node's copy of a local volume. `outdated` was replaced by a move, `left behind` has the data from
 * before a failover, and `not current` is any other volume whose name has a record on another node.
 */
export type CopyState = 'current' | 'outdated' | 'left behind' | 'not current';

/** A volume in the response of `GET /cluster/volumes`. Figures that are unknown are omitted. */
export type VolumeRowJson = Readonly<{
  /** Empty for a volume that belongs to one host. */
  ID: string;
  Name: string;
  Driver: string;
  Labels: StringMap;
  /** `Role` is `local`, `attached`, `primary` or `copy`. */
  Nodes: readonly Readonly<{ ID: string; Hostname: string; Role: string }>[];
  /** Omitted for a volume that has no record. */
  Copy?: CopyState;
  SizeBytes?: number;
  UsedBytes?: number;
  FreeBytes?: number;
  Health: VolumeHealth;
  Message: string;
}>;

export type VolumeOverviewJson = Readonly<{
  /** The node that responded. */
  NodeID: string;
  Volumes: readonly VolumeRowJson[];
  /** Why the list can be incomplete, such as a node that did not respond. */
  Warnings: readonly string[];
}>;

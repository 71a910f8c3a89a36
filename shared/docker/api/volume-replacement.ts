import type { Timestamp } from './common.ts';

/** The new content of a volume in `POST /cluster/volume-replacements`. Without `Backup` and `FromVolume`, it is empty. */
export type VolumeContentJson = Readonly<{
  Volume: string;
  Node?: string | undefined;
  Backup?: string;
  FromVolume?: string;
  /** Changes the kind of the volume, and keeps its content. */
  ConvertTo?: 'replicated' | 'local';
  /** The settings of a volume that becomes replicated. */
  Labels?: Readonly<Record<string, string>>;
  SizeBytes?: number;
  LimitBytes?: number;
}>;

/** An entry in the response of `GET /cluster/volume-replacements`. */
export type VolumeReplacementJson = Readonly<{
  ID: string;
  /** `filling`, `stopping`, `swapping`, `done` or `failed`. */
  Phase: string;
  /** The current step of a replacement that has not ended. */
  Progress: string;
  /** Why the replacement waits or has failed. A replacement that is `done` can have failed for further volumes. */
  Problem: string;
  Warnings: readonly string[];
  Volumes: readonly Readonly<{
    Volume: string;
    NodeID: string;
    NodeName: string;
    Backup: string;
    /** The node that had the volume before, if that is another one. */
    PreviousNodeName: string;
    /** The name of the previous content. Empty if the volume had none. */
    SetAside: string;
  }>[];
}>;

/** An entry in the response of `GET /cluster/backups`. `Volume` is empty for a backup of the cluster's state. */
export type StoredBackupJson = Readonly<{
  Name: string;
  /** Empty for a backup of the cluster's state. */
  Volume: string;
  /** The node that had a local volume. */
  Node: string;
  /** The time in the name, at which the run began. */
  Time: Timestamp;
  /** When the run copied this volume. Present only in the response to a request with `backup`. */
  CopiedAt?: Timestamp;
}>;

import type { ReasonJson } from '../../reasons/encoding.ts';
import type { Integer } from './common.ts';

/** An entry in the response of `GET /cluster/volume-locations`. */
export type VolumeLocationJson = Readonly<{
  ID: string;
  Volume: string;
  /** Empty if the volume starts empty on the node of its next task. */
  NodeID: string;
  NodeName: string;
  CopyID: string;
  /** The services that use the volume or move with it. */
  Services: readonly string[];
  /** Set if the replicas have a separate copy on each node, and do not wait for this one. */
  PerNode?: true;
  /** Set if the copy moves with its tasks, but every other node that they can use has a separate copy with its name. */
  LacksDestination?: true;
  /** `prefer`, `follow` or `require`. */
  Policy: string;
  /** Why the tasks wait for a lost node. Empty if they do not. */
  Waiting: string;
  /** The names of the nodes with earlier data that the tasks continued without, oldest last. */
  LeftOn: readonly string[];
  /** The names that the data had before `--keep-data`, if any. Their backups can be restored into this volume. */
  FormerVolumes?: readonly string[];
  /** The name of the data's last backup in the schedule's target, also from before a rename or a move. */
  LastBackup?: string;
  /** Present while the volume is moving or has to move. */
  Move?: Readonly<{
    /** The `CopyID` that the volume has after the move. Empty until the move has begun. */
    ID: string;
    /** `waiting`, `copying` or `stopping`. */
    Phase: 'waiting' | 'copying' | 'stopping';
    /** The destination. */
    NodeName: string;
    /** Why the move does not advance. */
    Problem: string;
    Reason?: ReasonJson;
    SizeBytes: Integer;
    CopiedBytes: Integer;
  }>;
  /** Why the last requested move failed. */
  MoveError: string;
  /** The ids of the nodes that have not yet marked or removed an outdated copy. */
  PendingCleanups: readonly string[];
}>;

import type { Integer } from './common.ts';

export type NodeReplacementJson = Readonly<{ LostID: string; NewID: string }>;

/** The response of `GET /cluster/recovery`. `Backup` is empty unless `shoal backup recover` created the cluster. */
export type RecoveryJson = Readonly<{
  /** The value of `recoverFrom`. Empty if no recovery created the cluster. */
  Backup: string;
  /** The value of `untilMs`. */
  UntilMs: Integer;
  /** The value of `nodes`. */
  Nodes: Integer;
  /** Whether the cluster is a drill. */
  Drill: boolean;
  /** Whether the recovery has ended. */
  Finished: boolean;
  /** The steps that are recorded as done. */
  Marks: readonly string[];
  Replacements: readonly NodeReplacementJson[];
  Held: readonly Readonly<{ ID: string; Name: string; Reason: string }>[];
}>;

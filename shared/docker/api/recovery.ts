export type NodeReplacementJson = Readonly<{ LostID: string; NewID: string }>;

/** The response of `GET /cluster/recovery`. `Backup` is empty unless `shoal backup recover` created the cluster. */
export type RecoveryJson = Readonly<{
  Backup: string;
  UntilMs: number;
  Nodes: number;
  Drill: boolean;
  Finished: boolean;
  Marks: readonly string[];
  Replacements: readonly NodeReplacementJson[];
  Held: readonly Readonly<{ ID: string; Name: string; Reason: string }>[];
}>;

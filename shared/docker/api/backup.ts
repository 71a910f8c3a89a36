/** The fields of the `GET /cluster/backup-schedule` response that the CLI and the dashboard use. */
export type BackupJson = Readonly<{
  Schedule: string;
  TimeZone: string;
  Target: string;
  Endpoint: string;
  Region: string;
  PassphraseSecret?: string;
  CredentialsSecret?: string;
  CredentialsProfile?: string;
  VirtualHosted?: boolean;
  CASecret?: string;
  Volumes?: Readonly<{
    Selected: readonly string[];
    Labeled: boolean;
    All?: boolean;
    Stacks?: readonly string[];
    Excluded?: readonly string[];
    MaxPauseMs?: number;
  }>;
  KeepCount: number;
  KeepForMs: number;
  Suspended?: boolean;
  Accepted?: readonly string[];
  /** The number of the last request for a backup. */
  Requests: number;
  VerifySchedule?: string;
  Status: Readonly<{
    Requests: number;
    MadeAtMs: number;
    Name: string;
    Bytes: number;
    FailedAtMs: number;
    Error: string;
    /** Present while a backup is due or running. */
    Run?: Readonly<{ AwaitedNode: string; Obstacle?: string }>;
    Verification?: Readonly<{
      CheckedAtMs: number;
      Passed: number;
      Damaged?: readonly string[];
      Failed: number;
      Errors: readonly string[];
    }>;
    Images?: Readonly<{ Stored: number; Failed: number; Errors: readonly string[] }>;
    Shrunk?: readonly string[];
    /** 0 until the first backup after a change of the target. */
    TargetSinceMs?: number;
    Unremoved?: number;
    Prune?: Readonly<{ Requests: number; Removed: number; Error: string }>;
    Volumes?: Readonly<{
      Stored: number;
      Failed: number;
      Errors: readonly string[];
      Warnings?: readonly string[];
    }>;
  }>;
}>;

import type { Integer } from './common.ts';

/** `retrying` follows a temporary failure, and `waiting` means that the commit needs an approval. */
export type CommitState = 'queued' | 'deploying' | 'retrying' | 'waiting' | 'failed' | 'deployed';

/** The body of `POST /stacks/{name}/git`, without its `Token`. */
export type GitSettingsJson = Readonly<{
  URL: string;
  Branch: string;
  /** The project's directory in the repository. */
  Path?: string;
  ComposeFiles?: readonly string[];
  EnvFiles?: readonly string[];
  Profiles?: readonly string[];
  Environment?: string;
  UseHosts?: boolean;
  /** Limits the download and the builds together, and each wait of the release. */
  TimeoutMs?: Integer;
  /** The `Key` from `POST /git/host-key`. SSH requires it. */
  HostKey?: string;
}>;

export type GitQuestionJson = Readonly<{ Key: string; Text: string; Destructive: boolean }>;

export type GitCommitJson = Readonly<{
  Hash: string;
  /** The first line of the commit's message. Empty until the commit is downloaded. */
  Subject: string;
  State: CommitState;
  /** Why the commit has failed, is retried, or is delayed. */
  Message: string;
  Since: string;
  /** The number of the commit's release. */
  Release?: Integer;
  Questions: readonly GitQuestionJson[];
  /** Like `Log`, it is empty in `GET /git`, and for a caller who is not allowed to change the stack. */
  Plan: readonly string[];
  /** The end of the last attempt's output. */
  Log: readonly string[];
}>;

/** The branch that a stack follows, as `GET /stacks/{name}/git` returns it. */
export type GitSourceJson = Readonly<{
  Stack: string;
  Settings: GitSettingsJson;
  /** The key that the SSH server must accept. */
  PublicKey?: string;
  /** Why the cluster does not follow the branch now. */
  Paused?: string;
  /** Whether a requested poll has not finished yet. */
  Syncing: boolean;
  /** Present while the cluster cannot read the branch. */
  AccessFailure?: Readonly<{
    Kind: 'denied' | 'host-key' | 'no-branch' | 'unreachable';
    Message: string;
    Since: string;
  }>;
  /** The newest commit of the branch at the last successful poll. */
  Head?: string;
  /** The commit that is being deployed, or that was tried last. */
  Commit?: GitCommitJson;
  /**
   * The recent commits before `Commit`, newest first. Only `GET /stacks/{name}/git` returns them, and only those that its
   * parameter `commit` selects have a `Log`.
   */
  Earlier?: readonly GitCommitJson[];
  /** The commit that the stack runs. Absent if it runs none, or if that is unknown. */
  DeployedCommit?: string;
  /** The images of the last deployed commit, by their builds' inputs. Absent for a caller who is not allowed to change the stack. */
  Images?: Readonly<Record<string, string>>;
}>;

/** The response of `POST /git/host-key`, with the key of the type that OpenSSH prefers. */
export type HostKeyJson = Readonly<{
  Key: string;
  Fingerprint: string;
  /** The server's keys of other types. */
  Others?: readonly Readonly<{ Key: string; Fingerprint: string }>[];
}>;

// What the leader, a manager's agent and the client in its container send to each other during a deployment from Git.

import type { GitApproval, GitQuestion, GitSettings } from '../gen/shoal/v1/objects.ts';

/** The body of both routes is an encoded `GitSource`. The response of a poll is a `PollResult`. */
export const GIT_POLL_PATH = '/git/poll';
/** The response has one `AttemptEvent` in each line. Closing the connection ends the attempt. */
export const GIT_DEPLOY_PATH = '/git/deploy';

/** The hidden command of the client that deploys a checkout. Its arguments are the files of the job and of the outcome. */
export const GIT_DEPLOY_COMMAND = '__git-deploy';

/** Returns the path of the checkout in the client's container. No node has it, so a relative bind never becomes a path on a host. */
export const checkoutPath = (stack: string): string => `/shoal-git/${stack}`;

export type AccessFailureKind = 'denied' | 'host-key' | 'no-branch' | 'unreachable';

export type PollResult =
  | Readonly<{ kind: 'found'; hash: string }>
  | Readonly<{ kind: AccessFailureKind; message: string }>;

/** The variables and files that a commit needs, and that are neither in the repository nor stored. */
type Missing = Readonly<{ missingValues?: readonly string[] }>;

export type Outcome =
  /** The client has finished. If it has recorded a release, the state of that release counts instead. */
  | Readonly<{ kind: 'done' }>
  | (Readonly<{ kind: 'waiting'; questions: readonly GitQuestion[]; plan: readonly string[] }> &
      Missing)
  /** The branch has moved to another commit since the poll. */
  | Readonly<{ kind: 'moved'; hash: string }>
  /** `retry` is a failure that can end without a new commit. */
  | (Readonly<{ kind: 'failed' | 'retry'; message: string }> & Missing);

/** With `incomplete`, the client has changed nothing. The agent downloads the submodules, and runs the client again. */
export type ClientOutcome =
  | Outcome
  | Readonly<{ kind: 'incomplete'; submodules: readonly string[] }>;

/** Image references by the hash of their builds' inputs. */
export type BuiltImages = Readonly<Record<string, string>>;

export type DeployResult = Readonly<{ outcome: Outcome; images?: BuiltImages }>;

export type ClientResult = Readonly<{ outcome?: ClientOutcome; images?: BuiltImages }>;

/** An empty event only keeps the connection open. */
export type AttemptEvent = Partial<DeployResult> &
  Readonly<{ subject?: string; lines?: readonly string[] }>;

export type DeployJob = Readonly<{
  stack: string;
  hash: string;
  subject: string;
  settings: GitSettings;
  approval: GitApproval | undefined;
  /** Whether no commit has been deployed yet. */
  isFirst: boolean;
  /** The number of attempts in a row that have had a temporary failure. */
  retries: number;
  images: BuiltImages;
  /** The paths of the submodules that need no download. */
  submodules: readonly string[];
}>;

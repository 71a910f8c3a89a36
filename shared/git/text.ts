// Describes a followed branch, for the client and the dashboard.

import type { CommitState, GitCommitJson, GitSourceJson } from '../docker/api/git.ts';

/** Returns the abbreviation of a commit's hash that users see. */
export const shortCommit = (hash: string): string => hash.slice(0, 7);

const STATES: Readonly<Record<CommitState, string>> = {
  queued: 'is queued',
  deploying: 'is being deployed',
  retrying: 'is being retried',
  waiting: 'waits for approval',
  failed: 'has failed',
  deployed: 'is deployed',
};

export const HOSTS_WARNING =
  'everyone who can push to the branch or change the values of the stack then has root access to all servers';

/** Returns a phrase such as `commit 3f2a9c1 is deployed`. It never calls a commit current while the branch is not polled. */
export function sourceSummary({ Paused, AccessFailure, Commit }: GitSourceJson): string {
  if (Paused !== undefined) return `paused, because ${Paused}`;
  const commit = Commit && `commit ${shortCommit(Commit.Hash)} ${STATES[Commit.State]}`;
  if (AccessFailure === undefined) return commit ?? 'the branch has not been read yet';
  return commit ? `${commit}, but the branch cannot be read` : 'the branch cannot be read';
}

/** Returns the warning that a manual release pauses the stack's branch, or nothing if no branch is being followed. */
export function pauseNotices(source: GitSourceJson | undefined): string[] {
  if (source === undefined || source.Paused !== undefined) return [];
  return [
    `This stack follows the Git branch ${source.Settings.Branch}. A manual change pauses deployments from Git. When you resume them, the branch replaces your change.`,
  ];
}

/** Reports whether the cluster has finished its work on the newest commit that it can know. */
export function isSettled({ Paused, Syncing, Head, Commit }: GitSourceJson): boolean {
  if (Paused !== undefined) return true;
  const isBusy = Commit?.State === 'queued' || Commit?.State === 'deploying';
  return !Syncing && !isBusy && Head === Commit?.Hash;
}

export function commitName({ Hash, Subject }: GitCommitJson): string {
  return `${shortCommit(Hash)} ${Subject}`.trim();
}

/** Returns what has become of a commit before the newest one. */
export function earlierResult({ State }: GitCommitJson): string {
  return State === 'deployed' || State === 'failed' ? State : 'superseded';
}

/** Returns the plan and the questions of a commit that waits. */
export function reviewLines({ Plan, Questions }: GitCommitJson): string[] {
  const unlisted = Questions.filter(({ Text }) => !Plan.some((line) => line.includes(Text)));
  return [...Plan, ...unlisted.map(({ Text }) => `Needs approval: ${Text}`)];
}

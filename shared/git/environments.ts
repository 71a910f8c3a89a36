// Relates the branches of one repository to the environments of its project.

import type { GitSettingsJson, GitSourceJson } from '../docker/api/git.ts';
import { repositoryName } from './address.ts';

/** Reports whether other settings would replace the code that a stack runs. Another address of its repository does not. */
export function isRepointed(
  { Settings, Commit, DeployedCommit }: GitSourceJson,
  { URL, Branch }: Pick<GitSettingsJson, 'URL' | 'Branch'>,
): boolean {
  // A branch that was never read is usually a typo, which the user is about to correct.
  if (Commit === undefined && DeployedCommit === undefined) return false;
  return Branch !== Settings.Branch || repositoryName(URL) !== repositoryName(Settings.URL);
}

/** Returns the name to offer for the environment of a branch, such as `release-2` for `release/2`. */
export function environmentOfBranch(branch: string): string {
  return branch
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, '-')
    .replace(/^-|-$/g, '');
}

/** Returns the name of a stack without the suffix of its environment. */
export function projectOfStack(stack: string, environment = ''): string {
  return environment !== '' && stack.endsWith(`-${environment}`)
    ? stack.slice(0, -environment.length - 1)
    : stack;
}

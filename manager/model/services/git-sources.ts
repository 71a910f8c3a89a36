// The changes of a followed Git branch that other parts of the manager cause.

import type { Caller } from '../../../shared/access/caller.ts';
import type { CommitState } from '../../../shared/docker/api/git.ts';
import { ShoalError } from '../../../shared/errors.ts';
import type { GitCommit, GitSource, Release } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { attemptOf } from '../../../shared/git/caller.ts';
import { removeAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { precondition } from '../errors.ts';
import { logRemovals } from './git-logs.ts';

export const commitState = ({ state }: GitCommit) => state as CommitState;

export function sourceActions(source: GitSource): StoreAction[] {
  return [updateAction('gitSource', source)];
}

export function unfollowActions(view: ReadView, stack: string): StoreAction[] {
  return view.get('gitSource', stack)
    ? [removeAction('gitSource', stack), ...logRemovals(view, stack)]
    : [];
}

/** Returns the source whose current attempt has this id. Throws ShoalError `unauthenticated` if the attempt was revoked. */
export function sourceOfAttempt(view: Pick<ReadView, 'all'>, attempt: string): GitSource {
  for (const source of view.all('gitSource'))
    if (attempt !== '' && source.commit?.attempt === attempt) return source;
  throw new ShoalError('unauthenticated', 'this attempt to deploy from Git has ended');
}

/** Revokes the current attempt. A release that it has recorded continues. */
export function withoutAttempt(source: GitSource): GitSource {
  const { commit } = source;
  if (commit === undefined || commit.attempt === '') return source;
  const state: CommitState = commit.release > 0 ? 'deploying' : 'queued';
  return { ...source, commit: { ...commit, attempt: '', state } };
}

export function pausedSource(source: GitSource, reason: string): GitSource {
  return { ...withoutAttempt(source), paused: reason };
}

/** A restored cluster must not deploy, because its data is older than the branch, and the original cluster can still run. */
export function pauseRestoredSources(view: ReadView): StoreAction[] {
  return [...view.all('gitSource')].flatMap((source) =>
    sourceActions(pausedSource(source, 'the cluster was restored from a backup')),
  );
}

/**
 * Returns the commit of a new release, and the writes for its transaction. They tie the release to its attempt, so a commit
 * gets one release whichever leader fails. A release by anyone else pauses the branch, because the next commit would undo it.
 * The exception is a release that only applies the stored values.
 */
export function gitReleaseOf(
  view: ReadView,
  caller: Caller,
  { stack, number, kind, appliesValues }: Release,
): Readonly<{ commit?: string; actions: StoreAction[] }> {
  const attempt = attemptOf(caller);
  if (attempt === undefined) {
    const source = view.get('gitSource', stack);
    if (source === undefined) return { actions: [] };
    if (appliesValues) {
      // An attempt in progress has read the earlier values, so it starts again.
      const actions = sourceActions(withoutAttempt(source));
      return { ...(source.deployedCommit !== '' && { commit: source.deployedCommit }), actions };
    }
    const action = kind === 'rollback' ? 'rolled back the stack' : 'deployed the stack manually';
    const paused = pausedSource(source, `${caller.name} has ${action} (release ${number})`);
    // Whatever becomes of the commit's own release, the stack will not run that commit.
    const { commit } = paused;
    const replaced =
      commit?.state === 'deploying' ? { ...commit, state: 'queued', release: 0 } : commit;
    return { actions: sourceActions({ ...paused, commit: replaced, deployedCommit: '' }) };
  }
  const source = sourceOfAttempt(view, attempt);
  const { commit } = source;
  if (commit === undefined || source.id !== stack || ![0, number].includes(commit.release))
    throw precondition('a deployment from Git can record only one release of its own stack');
  const actions = sourceActions({ ...source, commit: { ...commit, release: number } });
  return { commit: commit.hash, actions };
}

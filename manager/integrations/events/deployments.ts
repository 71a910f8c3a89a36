import { kindOf, stateOf } from '../../model/services/releases.ts';
import type { Change } from '../../store/types.ts';
import type { AlertFilter } from './alert-changes.ts';

/** A release that has succeeded. */
export type Deployment = Readonly<{
  stack: string;
  release: number;
  isRollback: boolean;
  user: string;
  /** For a deployment from Git, the note has the commit's abbreviated hash and its subject. */
  note: string;
  /** Empty unless the deployment is from Git. */
  commit: string;
}>;

/** Returns the deployment that a change of the store completes, if a sink with this filter announces it. */
export function deploymentOf(change: Change, filter: AlertFilter): Deployment | undefined {
  if (!filter.deployments || change.table !== 'release' || change.action !== 'update')
    return undefined;
  const { object, previous } = change;
  const kind = kindOf(object);
  // An automatic rollback is the result of a failure, which has its own alert.
  if (kind !== 'deploy' && kind !== 'rollback') return undefined;
  if (stateOf(object) !== 'deployed' || (previous && stateOf(previous) === 'deployed'))
    return undefined;
  if (object.expiresAtMs > 0 && !filter.previews) return undefined;
  const { stack, number: release, author, note, commit = '' } = object;
  return {
    stack,
    release,
    isRollback: kind === 'rollback',
    user: author?.name ?? '',
    note,
    commit,
  };
}

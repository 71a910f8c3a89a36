// Keeps the result and the log of the recent commits of each followed branch.

import type { GitCommit, GitLog } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { createAction, removeAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

/** The number of commits of a stack whose logs are kept, including the newest one. */
const KEPT_COMMITS = 10;
/** A manager of an earlier format lacks the table. */
const FIRST_FORMAT = 3;

/** Returns the records of a stack, newest first. */
export function logsOf(view: ReadView, stack: string): GitLog[] {
  return [...view.all('gitLog')]
    .filter((one) => one.stack === stack)
    .sort((a, b) => (b.meta?.version ?? 0) - (a.meta?.version ?? 0));
}

/** Returns the writes that record a commit whose attempt has ended, or none if its record is current. */
export function logActions(view: ReadView, stack: string, current?: GitCommit): StoreAction[] {
  if (view.format < FIRST_FORMAT || current === undefined || current.attempt !== '') return [];
  const id = `${stack}/${current.hash}`;
  const commit = { ...current, approval: undefined, images: {}, questions: [], plan: [] };
  const stored = view.get('gitLog', id);
  // A queued commit has no result. If an attempt finds that the branch has moved, the commit keeps its earlier result and log.
  if (current.state === 'queued' && (stored !== undefined || current.log.length === 0)) return [];
  if (stored !== undefined)
    return sameValue(stored.commit, commit) ? [] : [updateAction('gitLog', { ...stored, commit })];
  return [
    createAction('gitLog', { id, meta: undefined, stack, commit }),
    ...logRemovals(view, stack, KEPT_COMMITS - 1),
  ];
}

/** Returns the writes that remove the records of a stack, except for the newest `kept` ones. */
export function logRemovals(view: ReadView, stack: string, kept = 0): StoreAction[] {
  return logsOf(view, stack)
    .slice(kept)
    .map(({ id }) => removeAction('gitLog', id));
}

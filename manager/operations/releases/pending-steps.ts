// An undo runs no `pre_start` steps, so it must not start the tasks of a spec that still needs them.

import { Service, type ServiceSpec, type TaskSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { addsPrivilege } from '../../api/control/permissions/authorize.ts';
import { runnableVersion } from '../../model/services/pre-start.ts';
import { replacesTasks } from '../../model/services/spec-change.ts';
import { toStoreObject } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import type { Actor } from './changes.ts';
import { declaredSpec, isEquivalent } from './history.ts';
import type { Entry } from './plan.ts';

/** Reports whether a change leaves the outstanding steps of a service as they are, as scaling does. */
export function keepsSteps(live: Service | undefined, spec: ServiceSpec | undefined): boolean {
  if (live?.preStart === undefined || live.spec === undefined || spec === undefined) return false;
  return !replacesTasks(live.spec, spec) && sameValue(live.spec.preStart, spec.preStart);
}

/**
 * Returns the entry with the spec that its undo restores. If the release supersedes an update whose steps are outstanding,
 * the tasks return to the last version whose steps have succeeded, without the privileges that the update has removed.
 */
export function withRunnableUndo(view: ReadView, actor: Actor, entry: Entry): Entry {
  const { action, live, spec, undoSpec: pending } = entry;
  if (action === 'keep' || live?.preStart === undefined || keepsSteps(live, spec)) return entry;
  if (pending === undefined || !isEquivalent(pending, declaredSpec(live))) return entry;
  const runnable = declaredSpec(runnableVersion(live));
  if (runnable?.task === undefined || pending.task === undefined)
    return { ...entry, undoSpec: runnable };
  const objectOf = (task: TaskSpec) =>
    toStoreObject('service', { ...Service.create(), spec: { ...pending, task } });
  const base = pending.task;
  const isAllowed = (task: TaskSpec) =>
    !addsPrivilege({ view, ...actor }, objectOf(base), objectOf(task));
  const container =
    base.container &&
    runnable.task.container &&
    reverted(base.container, runnable.task.container, (one) =>
      isAllowed({ ...base, container: one }),
    );
  const task = reverted({ ...base, container }, { ...runnable.task, container }, isAllowed);
  const { preStart, endpoint } = runnable;
  return { ...entry, undoSpec: { ...pending, task, preStart, endpoint } };
}

/** Returns `present` with each field of `earlier` that `isAllowed` accepts. */
function reverted<T extends object>(
  present: T,
  earlier: T,
  isAllowed: (candidate: T) => boolean,
): T {
  let result = present;
  for (const key of Object.keys({ ...present, ...earlier }) as (keyof T)[]) {
    const candidate = { ...result, [key]: earlier[key] };
    if (!sameValue(present[key], earlier[key]) && isAllowed(candidate)) result = candidate;
  }
  return result;
}

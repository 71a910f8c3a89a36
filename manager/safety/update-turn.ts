// The members of an availability group are updated in turn, so that a broken version stops at the first member.
import type { Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { isUpdating } from '../model/services/service-policy.ts';
import { isUpToDate } from '../model/services/spec-change.ts';

/** A service of a group, and its replica tasks that are meant to run. */
export type Member = Readonly<{ service: Service; wanted: readonly Task[] }>;

/**
 * Reports whether the update of `own` waits for that of `other`. An update that has begun keeps the turn until it
 * completes, which includes its monitor period and its delay. The order is total, so two updates never wait for each other.
 */
export function hasTurnBefore(other: Member, own: Member): boolean {
  if (!isUpdating(other.service)) return false;
  const [ahead, behind] = [stageOf(other), stageOf(own)];
  return ahead > behind || (ahead > 0 && ahead === behind && other.service.id < own.service.id);
}

/** Reports whether a failure has paused the update of `other`. That delays the updates of the group, but no rollback. */
export function hasFailedBefore({ service }: Member, own: Member): boolean {
  const { state, heldBy } = service.updateStatus ?? {};
  const isRollback = own.service.updateStatus?.state === 'rollback_started';
  return state === 'paused' && heldBy === undefined && !isRollback;
}

/** Returns 0 if no task has the current spec, 1 if some have, and 2 if all have. */
function stageOf({ service, wanted }: Member): number {
  const updated = wanted.filter((task) => isUpToDate(task, service)).length;
  return Number(updated > 0) + Number(updated > 0 && updated === wanted.length);
}

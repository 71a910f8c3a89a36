// Records the tasks that a scale-down has killed in their service, because the tasks themselves are deleted.
import { type Service, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { followsLoad } from '../../../shared/model/autoscale/labels.ts';
import type { ReasonOf } from '../../../shared/reasons/codes.ts';
import { findReason, taskReason } from '../../../shared/reasons/read.ts';
import { recentKills } from '../../model/services/killed-tasks.ts';
import type { ServiceContext } from './context.ts';
import type { Entry, ServiceDraft } from './draft.ts';

/** Maximum number of killed tasks that are deleted in one transaction. The others follow in the next round. */
const MAX_KILLS_AT_ONCE = 50;

/**
 * Returns the kill of a task that the draft deletes, if it has to be recorded. A task that was already in the history when
 * its slot was removed does not count. Neither does a program that ignores its stop signal, if an operator has removed it.
 */
export function killOf(
  { spec }: Service,
  { removed, stored }: Entry,
): ReasonOf<'stop-killed'> | undefined {
  if (!removed || stored?.desiredState !== TaskState.REMOVE || stored.slot === 0) return undefined;
  const kill = findReason(taskReason(stored.status), 'stop-killed');
  return kill?.isIgnored && !(spec && followsLoad(spec)) ? undefined : kill;
}

/** Counts each killed task in the transaction that deletes it. */
export function recordKills(draft: ServiceDraft, { nowMs }: ServiceContext): void {
  let left = MAX_KILLS_AT_ONCE;
  for (const slot of draft.slots.values()) {
    for (const entry of slot.entries) {
      const { service } = draft;
      const kill = service && killOf(service, entry);
      if (service === undefined || kill === undefined) continue;
      if (left === 0) {
        entry.removed = false;
        continue;
      }
      left -= 1;
      const killedTasks = {
        count: (recentKills(service, nowMs)?.count ?? 0) + 1,
        atMs: nowMs,
        specVersion: service.specVersion,
        graceSeconds: kill.seconds,
        isSignalIgnored: kill.isIgnored === true,
      };
      draft.service = { ...service, killedTasks };
      draft.permitted.add(slot);
    }
  }
}

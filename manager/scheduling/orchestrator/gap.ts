import { isWanted } from '../../../shared/model/service/task-state.ts';
import { gapOpenerOf, MAX_GAP_MS } from '../../model/routes/planned-gap.ts';
import type { ServiceContext } from './context.ts';
import type { Entry, ServiceDraft, Slot } from './draft.ts';

/**
 * Ends a slot's planned gap once it has lasted too long. The end is stored, because all managers must derive the same
 * assignments without a clock. Returns the task that has opened the gap, which must stay in the history meanwhile.
 */
export function superviseGap(
  draft: ServiceDraft,
  slot: Slot,
  { cluster, nowMs }: ServiceContext,
): Entry | undefined {
  const { service } = draft;
  if (service === undefined || slot === draft.steps || slot === draft.oneOffs) return undefined;
  if (slot.entries.every(({ task }) => isWanted(task.desiredState))) return undefined;
  // The changes of this round have no time yet, and their commit starts another round.
  const stored = slot.entries.flatMap((entry) => entry.stored ?? []);
  const opener = gapOpenerOf(cluster.view, service, stored);
  const entry = opener && slot.entries.find((each) => each.stored === opener);
  // A task that restarts in place would keep the mark for its later runs, so the record of its exit gets the mark.
  if (entry === undefined || entry.task !== opener || isWanted(opener.desiredState)) return entry;
  const dueMs = cluster.adjust(opener.meta?.updatedAtMs ?? nowMs) + MAX_GAP_MS;
  if (dueMs > nowMs) draft.wakeAt(dueMs);
  else entry.task = { ...opener, isGapExpired: true };
  return entry;
}

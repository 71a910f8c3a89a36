import { TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { jobIterationOf } from '../../../shared/model/jobs/jobs.ts';
import { restartPolicyOf } from '../../../shared/model/service/restart-policy.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { leftFilesUntilMs } from '../../model/services/left-files.ts';
import { isAwaitedWriter } from '../../safety/writers.ts';
import { nodeOf, type ServiceContext } from './context.ts';
import { type Entry, observed, type ServiceDraft, type Slot } from './draft.ts';
import { isInherited } from './ended-files.ts';
import { superviseGap } from './gap.ts';
import { awaitedUntilMs } from './partition.ts';
import { holdsVolume } from './volumes.ts';

/** As in Swarm, a node that has been down this long is no longer expected to report on its tasks. */
export const ORPHAN_AFTER_MS = 24 * 3600_000;

/** How often a former writer on a down node is checked, because the removal of a stack's history wakes no service. */
const WRITER_RECHECK_MS = 10_000;

/** Marks tasks as orphaned if their node was removed or has been down for a day. */
export function orphanLost(draft: ServiceDraft, slot: Slot, context: ServiceContext): void {
  const { cluster, nowMs } = context;
  for (const entry of slot.entries) {
    const { task } = entry;
    if (task.nodeId === '' || isTerminal(observed(entry))) continue;
    if (nodeOf(context, task) === undefined) {
      draft.orphan(entry, nowMs, { code: 'node-removed' });
      continue;
    }
    const downSinceMs = cluster.downSinceMs(task.nodeId);
    if (downSinceMs === undefined || isWanted(task.desiredState)) continue;
    if (holdsVolume(cluster, task)) continue;
    const dueMs = downSinceMs + ORPHAN_AFTER_MS;
    if (dueMs <= nowMs) draft.orphan(entry, nowMs, { code: 'node-expired' });
    else draft.wakeAt(dueMs);
  }
}

/**
 * Deletes tasks that are marked for removal and have stopped, and the oldest tasks beyond the slot's history limit. If
 * `updating` is set, it keeps the history that the update needs to measure its progress.
 */
export function reapSlot(
  draft: ServiceDraft,
  slot: Slot,
  context: ServiceContext,
  updating: boolean,
): void {
  const limit = historyLimit(slot, context, updating);
  const gapOpener = superviseGap(draft, slot, context);
  let kept = 0;
  for (const entry of slot.entries) {
    if (entry.removed) continue;
    if (entry.task.desiredState === TaskState.REMOVE) {
      const awaitedMs = awaitedUntilMs(entry.task, context);
      if (awaitedMs > context.nowMs) draft.wakeAt(awaitedMs);
      else if (isAwaited(entry, context)) draft.wakeAt(context.nowMs + WRITER_RECHECK_MS);
      else if (isGone(entry, context)) draft.remove(entry);
      continue;
    }
    const neverRan = !isWanted(entry.task.desiredState) && observed(entry) < TaskState.ASSIGNED;
    kept += 1;
    const surplus = limit >= 0 && kept > limit && entry !== gapOpener;
    const ended =
      isTerminal(observed(entry)) && !isWanted(entry.task.desiredState) && !isResult(draft, entry);
    const keptUntilMs = surplus ? leftFilesUntilMs(entry.task, context.cluster.adjust) : 0;
    if (keptUntilMs > context.nowMs) draft.wakeAt(keptUntilMs);
    else if (neverRan || (surplus && ended && !isInherited(slot, entry.task))) draft.remove(entry);
  }
}

/** Reports whether the task completed a slot of the job's current iteration. Deleting it would rerun the slot. */
function isResult({ service }: ServiceDraft, { task }: Entry): boolean {
  const iteration = service && jobIterationOf(service);
  return (
    iteration !== undefined &&
    task.jobIteration === iteration &&
    task.status?.state === TaskState.COMPLETE
  );
}

/**
 * Reports whether a task can be deleted, because it is not running or its node is unavailable. A node that returns
 * later detects that the task was deleted.
 */
function isGone(entry: Entry, context: ServiceContext): boolean {
  const state = observed(entry);
  if (state < TaskState.ASSIGNED || isTerminal(state)) return true;
  const node = nodeOf(context, entry.task);
  return node === undefined || (isDown(node) && !holdsVolume(context.cluster, entry.task));
}

/** Reports whether a task on a down node can still write to data that a release has taken from its service. */
function isAwaited(entry: Entry, context: ServiceContext): boolean {
  const { locations: view } = context.cluster;
  const node = nodeOf(context, entry.task);
  if (view === undefined || node === undefined || !isDown(node)) return false;
  return !isTerminal(observed(entry)) && isAwaitedWriter(view, entry.task);
}

function historyLimit(slot: Slot, { cluster }: ServiceContext, updating: boolean): number {
  if (cluster.historyLimit < 0) return -1;
  const newest = slot.newest;
  const attempts = newest === undefined ? 0 : restartPolicyOf(newest.task).maxAttempts;
  // Restart attempts are counted from the history, so keep enough of it.
  const forAttempts = attempts > 0 ? attempts + 1 : 0;
  return Math.max(cluster.historyLimit, forAttempts, updating ? 2 : 0, 1);
}

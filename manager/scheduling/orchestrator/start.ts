import { TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { maxStopMs } from '../../../shared/model/http/stop-time.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import type { ServiceContext } from './context.ts';
import { type Entry, observed, type ServiceDraft, type Slot } from './draft.ts';
import { fallbackOf } from './fallback.ts';
import { awaitsHandover, rivalWriters } from './order.ts';
import { awaitedUntilMs, isExclusive, mayStillRun } from './partition.ts';
import { createdAtMs, startDueMs } from './tasks.ts';

/** A replacement starts anyway if the old task is still running this long after its grace period. */
const STOP_ALLOWANCE_MS = 15_000;
/** Recheck interval while waiting for an exclusive task or a writer to stop. Its exit also triggers a reconciliation. */
const RECHECK_MS = 60_000;
const MIN_STOP_LIMIT_MS = 60_000; // as in Swarm, wait this long for an old task, regardless of its grace period

/**
 * Moves tasks from desired state READY to RUNNING once their restart delay has passed and the tasks that they replace
 * have stopped. Every replica passes through here before it starts, so this also applies the gate for writing.
 */
export function startPrepared(draft: ServiceDraft, slot: Slot, context: ServiceContext): void {
  const { nowMs, cluster } = context;
  for (const entry of slot.wanted) {
    const { task, stored } = entry;
    if (stored !== undefined && task.desiredState >= TaskState.RUNNING) continue;
    if (draft.service && rivalWriters(draft.service, slot, task, context).length > 0) {
      // The task waits until the node reports the exit of each rival or is marked as down, however long that takes.
      entry.task = stored === undefined ? { ...task, desiredState: TaskState.READY } : task;
      draft.wakeAt(nowMs + RECHECK_MS);
      continue;
    }
    if (stored === undefined) {
      if (task.desiredState === TaskState.RUNNING) start(draft, entry, context);
      continue;
    }
    if (isTerminal(observed(entry)) || fallbackOf(slot)?.fallback === entry) continue;
    if (draft.service && awaitsHandover(draft.service, slot, context)) continue;
    const stopping = slot.entries.filter(
      (other) =>
        !other.removed && !isWanted(other.task.desiredState) && mayStillRun(other.task, context),
    );
    let dueMs = startDueMs(task, cluster);
    for (const other of stopping) {
      if (isExclusive(other.task)) {
        // Wait until the node reports the exit or the partition timeout expires, however long that takes.
        const awaitedMs = awaitedUntilMs(other.task, context);
        dueMs = Math.max(dueMs, awaitedMs > nowMs ? awaitedMs : nowMs + RECHECK_MS);
        continue;
      }
      const limitMs = Math.max(MIN_STOP_LIMIT_MS, maxStopMs(other.task) + STOP_ALLOWANCE_MS);
      // A prepared replacement can be much older than the request to stop.
      const sinceMs = Math.max(createdAtMs(task, cluster), changedAtMs(other, context));
      dueMs = Math.max(dueMs, sinceMs + limitMs);
    }
    if (dueMs > nowMs) draft.wakeAt(dueMs);
    else start(draft, entry, context);
  }
}

function start(draft: ServiceDraft, entry: Entry, { nowMs }: ServiceContext): void {
  if (draft.start(entry) !== undefined) draft.wakeAt(nowMs + RECHECK_MS);
}

function changedAtMs({ task, stored }: Entry, { nowMs, cluster }: ServiceContext): number {
  return task === stored ? cluster.adjust(task.meta?.updatedAtMs ?? 0) : nowMs;
}

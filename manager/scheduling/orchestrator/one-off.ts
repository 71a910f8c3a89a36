// Supervises the tasks of `shoal run`. Control creates and starts them, and they are never replaced.

import { type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { ONE_OFF_LEASE_MS } from '../../../shared/model/service/one-off.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { other } from '../../../shared/reasons/codes.ts';
import { errorFields, stopFields } from '../../../shared/reasons/write.ts';
import { outdatedHoldOf } from '../../safety/transfers.ts';
import type { ClusterContext, ServiceContext } from './context.ts';
import { type Entry, type ServiceDraft, Slot } from './draft.ts';
import { lossReason } from './pre-start.ts';
import { orphanLost, reapSlot } from './reap.ts';
import { exitedOnItsOwn } from './restart.ts';

const OUTDATED = other('its data has been copied to another volume: run the command again');

/** Stops the one-off tasks that have lost their node or volume, and removes those that have lost their client or service. */
export function superviseOneOffs(draft: ServiceDraft, context: ServiceContext): void {
  const { oneOffs } = draft;
  if (oneOffs.entries.length === 0) return;
  orphanLost(draft, oneOffs, context);
  for (const entry of oneOffs.entries) supervise(draft, entry, context);
  // The history limit does not apply, because a client still has to read the result of its task.
  const unwanted = new Slot('', 0, '');
  unwanted.entries.push(
    ...oneOffs.entries.filter(({ task }) => task.desiredState === TaskState.REMOVE),
  );
  reapSlot(draft, unwanted, context, false);
}

function supervise(draft: ServiceDraft, entry: Entry, context: ServiceContext): void {
  const { service } = draft;
  const { task } = entry;
  const expiryMs = expiryMsOf(task, context.cluster);
  if (service === undefined || expiryMs <= context.nowMs) {
    draft.stop([entry], 'step', TaskState.REMOVE);
    return;
  }
  draft.wakeAt(expiryMs);
  if (!isWanted(task.desiredState)) return;
  // A task that has waited for a transfer mounts the earlier data. It keeps a status, so that its client sees the cause.
  if (task.status && task.nodeId === '' && outdatedHoldOf(context.cluster.view, service, task)) {
    const status = { ...task.status, state: TaskState.REJECTED, ...errorFields(OUTDATED) };
    entry.task = { ...task, status };
  } else if (!exitedOnItsOwn(task)) {
    const reason = lossReason(service, task, context);
    if (reason === undefined) return;
    entry.task = { ...task, ...stopFields(reason) };
  }
  draft.stop([entry], 'step');
}

/** A new leader restarts the lease, because the client could not renew it without a leader. */
function expiryMsOf({ preStart }: Task, { adjust, leadingSinceMs }: ClusterContext): number {
  if (preStart?.renewedAtMs === undefined) return 0;
  return Math.max(adjust(preStart.renewedAtMs), leadingSinceMs) + ONE_OFF_LEASE_MS;
}

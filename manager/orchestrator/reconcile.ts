import type { Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { cronOf } from '../../shared/model/jobs/cron-labels.ts';
import type { ClusterContext, Outcome, ServiceContext } from './context.ts';
import { reconcileCron } from './cron-jobs.ts';
import { DirtyCheck } from './dirty.ts';
import { ServiceDraft } from './draft.ts';
import { stepJob } from './jobs.ts';
import { explainMoves, forgetVolumeMove, leavingCheck, moveTasks } from './move.ts';
import { orphanLost, reapSlot } from './reap.ts';
import { replacePreempted, superviseSlot } from './restart.ts';
import { removeAll, scaleGlobal, scaleReplicated } from './scale.ts';
import { startPrepared } from './start.ts';
import { finishSlot, isUpdating, stepUpdate } from './update.ts';

/**
 * Compares a service with its tasks and returns the writes that bring them closer to the spec. The function is pure and
 * keeps no state, so any leader can continue at any point. If `service` is undefined, it was removed and its tasks are
 * removed too.
 */
export function reconcileService(
  serviceId: string,
  service: Service | undefined,
  tasks: Iterable<Task>,
  cluster: ClusterContext,
): Outcome {
  const cron = cronOf(service?.spec);
  if (service !== undefined && cron !== undefined) {
    return reconcileCron(service, cron, tasks, cluster);
  }
  const draft = new ServiceDraft(serviceId, service, tasks);
  const mode = service?.spec?.mode?.$case ?? 'replicated';
  const reference = service ?? emptyService;
  const context: ServiceContext = {
    cluster,
    nowMs: cluster.nowMs,
    dirty: new DirtyCheck(reference),
    leaving: leavingCheck(reference, cluster),
  };
  for (const slot of draft.slots.values()) orphanLost(draft, slot, context);
  if (service === undefined) {
    for (const slot of draft.slots.values()) removeAll(draft, slot);
  } else if (mode === 'replicated') {
    for (const slot of draft.slots.values()) {
      superviseSlot(draft, service, slot, context);
      replacePreempted(draft, service, slot, context);
    }
    scaleReplicated(draft, service, context);
    moveTasks(draft, service, context);
    roll(draft, service, context);
    explainMoves(draft, service, context);
    forgetVolumeMove(draft, context.nowMs);
  } else if (mode === 'global') {
    scaleGlobal(draft, service, context);
    for (const slot of draft.slots.values()) superviseSlot(draft, service, slot, context);
    roll(draft, service, context);
  } else {
    stepJob(draft, service, context);
  }
  const updating = draft.service !== undefined && isUpdating(draft.service);
  for (const slot of draft.slots.values()) reapSlot(draft, slot, context, updating);
  return { units: draft.units(), wakeAtMs: draft.wakeAtMs };
}

function roll(draft: ServiceDraft, service: Service, context: ServiceContext): void {
  stepUpdate(draft, service, context);
  for (const slot of draft.slots.values()) {
    finishSlot(draft, slot, context);
    startPrepared(draft, slot, context);
  }
}

const emptyService: Service = {
  id: '',
  meta: undefined,
  spec: undefined,
  specVersion: 0,
  allocationError: '',
  rebalanced: [],
};

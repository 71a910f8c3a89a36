import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { cronOf } from '../../../shared/model/jobs/cron-labels.ts';
import { runnableVersion } from '../../model/services/pre-start.ts';
import type { SlotId } from '../../model/services/replica-tasks.ts';
import { isUpdating } from '../../model/services/service-policy.ts';
import type { ClusterContext, Outcome, ServiceContext } from './context.ts';
import { reconcileCron } from './cron-jobs.ts';
import { leavingCheck } from './departure.ts';
import { DirtyCheck } from './dirty.ts';
import { ServiceDraft } from './draft.ts';
import { inheritFiles } from './ended-files.ts';
import { recordMayFinish } from './finish.ts';
import { finishSlot, requireResponse } from './handover.ts';
import { recordRestartMode } from './in-place.ts';
import { stepJob } from './jobs.ts';
import { killOf, recordKills } from './kills.ts';
import { explainMoves, forgetVolumeMove, moveTasks } from './move.ts';
import { superviseOneOffs } from './one-off.ts';
import { stepPreStart } from './pre-start.ts';
import { recordPriority } from './priority.ts';
import { orphanLost, reapSlot } from './reap.ts';
import { replacePreempted, superviseSlot } from './restart.ts';
import { recordRouteTargets } from './routes.ts';
import { isOccupied, removeAll, scaleGlobal, scaleReplicated } from './scale.ts';
import { startPrepared } from './start.ts';
import { isHealthyReplica, isIndependent, type SteadyState, steadyStateOf } from './steady.ts';
import { recordTargetPorts } from './target-ports.ts';
import { stepUpdate } from './update.ts';
import { coverStalledSlots, restoreFailedSlots, reviewWorkingVersion } from './working-version.ts';

/**
 * Compares a service with its tasks and returns the writes that bring them closer to the spec. The function is pure and
 * keeps no state, so any leader can continue at any point. If `service` is undefined, it was removed and its tasks are
 * removed too. If the result has `steady`, later changes can be passed to `slotReconciler`.
 */
export function reconcileService(
  serviceId: string,
  service: Service | undefined,
  tasks: Iterable<Task>,
  cluster: ClusterContext,
): Outcome & Readonly<{ steady?: SteadyState | undefined }> {
  const cron = cronOf(service?.spec);
  if (service !== undefined && cron !== undefined) {
    return reconcileCron(service, cron, tasks, cluster);
  }
  const draft = new ServiceDraft(serviceId, service, tasks, cluster);
  const mode = service?.spec?.mode?.$case ?? 'replicated';
  const context = contextOf(service ?? emptyService, cluster);
  for (const slot of [...draft.slots.values(), draft.steps]) orphanLost(draft, slot, context);
  const runnable = service && runnableVersion(service);
  if (service !== undefined) {
    recordRouteTargets(draft, service);
    recordTargetPorts(draft, service);
    recordMayFinish(draft, service);
    recordPriority(draft, service);
  }
  if (service === undefined) {
    removeAll(draft, [...draft.slots.values(), draft.steps], 'service-removed');
  } else if (mode === 'replicated') {
    for (const slot of draft.slots.values()) {
      superviseSlot(draft, service, slot, context);
      replacePreempted(draft, service, slot, context);
    }
    if (runnable) scaleReplicated(draft, runnable, context);
    moveTasks(draft, service, context);
    roll(draft, service, context);
    explainMoves(draft, service, context);
    forgetVolumeMove(draft, context.cluster);
  } else if (mode === 'global') {
    if (runnable) scaleGlobal(draft, runnable, context);
    for (const slot of draft.slots.values()) superviseSlot(draft, service, slot, context);
    roll(draft, service, context);
    explainMoves(draft, service, context);
  } else {
    stepJob(draft, service, context);
  }
  if (service !== undefined) {
    inheritFiles(draft, service, context);
    recordRestartMode(draft, service, cluster.view);
  }
  stepPreStart(draft, context);
  superviseOneOffs(draft, context);
  reapSlot(draft, draft.steps, context, false);
  const updating = draft.service !== undefined && isUpdating(draft.service);
  for (const slot of draft.slots.values()) reapSlot(draft, slot, context, updating);
  if (mode === 'replicated') recordKills(draft, context);
  const steady = service && steadyStateOf(draft, service, context);
  return { units: draft.units(), wakeAtMs: draft.wakeAtMs, steady };
}

/**
 * Returns a function that reconciles a single slot of a steady service, with the same result for that slot as
 * `reconcileService`. The function returns undefined if the slot's state affects other slots. The whole service must
 * then be reconciled.
 */
export function slotReconciler(
  service: Service,
  steady: SteadyState,
  cluster: ClusterContext,
): (id: SlotId, tasks: readonly Task[]) => Outcome | undefined {
  const mode = service.spec?.mode?.$case ?? 'replicated';
  const context = contextOf(service, cluster);
  return (id, tasks) => {
    if ((typeof id === 'number') !== (mode === 'replicated')) return undefined;
    const isReplica = typeof id === 'number' && steady.replicas[id] === 1;
    if (isReplica && isHealthyReplica(service, tasks, context)) return NOTHING_TO_DO;
    const draft = new ServiceDraft(service.id, service, tasks, cluster);
    const slot = typeof id === 'number' ? draft.slot(id, '') : draft.slot(0, id);
    orphanLost(draft, slot, context);
    if (mode === 'replicated') {
      superviseSlot(draft, service, slot, context);
      replacePreempted(draft, service, slot, context);
      if (isOccupied(slot) !== isReplica) return undefined;
      if (!isReplica) removeAll(draft, [slot], 'scale-down');
    } else if (mode === 'global') {
      scaleGlobal(draft, service, withOnlyNode(context, slot.nodeId));
      superviseSlot(draft, service, slot, context);
    }
    // The budget counts the tasks of all slots.
    if (draft.dependsOnBudget) return undefined;
    if (mode === 'globalJob') {
      if (slot.wanted.length > 1) return undefined;
      stepJob(draft, service, withOnlyNode(context, slot.nodeId));
    } else {
      if (!isIndependent(service, slot, context)) return undefined;
      startPrepared(draft, slot, context);
    }
    recordRestartMode(draft, service, cluster.view);
    reapSlot(draft, slot, context, false);
    if (slot.entries.some((entry) => killOf(service, entry))) return undefined;
    return { units: draft.units(), wakeAtMs: draft.wakeAtMs };
  };
}

function contextOf(service: Service, cluster: ClusterContext): ServiceContext {
  const dirty = new DirtyCheck(service);
  return { cluster, nowMs: cluster.nowMs, dirty, leaving: leavingCheck(service, cluster, dirty) };
}

/** Returns a context in which a global service or job can start a task only on the given node. */
function withOnlyNode(context: ServiceContext, nodeId: string): ServiceContext {
  const node = context.cluster.node(nodeId);
  const nodes = () => (node === undefined ? [] : [node]);
  return { ...context, cluster: { ...context.cluster, nodes } };
}

function roll(draft: ServiceDraft, service: Service, context: ServiceContext): void {
  stepUpdate(draft, service, context);
  reviewWorkingVersion(draft, context);
  restoreFailedSlots(draft, context);
  coverStalledSlots(draft, context);
  requireResponse(draft, context);
  for (const slot of draft.slots.values()) {
    finishSlot(draft, slot, context);
    startPrepared(draft, slot, context);
  }
}

const NOTHING_TO_DO: Outcome = { units: [], wakeAtMs: undefined };

const emptyService: Service = {
  id: '',
  meta: undefined,
  spec: undefined,
  specVersion: 0,
  allocationError: '',
  rebalanced: [],
};

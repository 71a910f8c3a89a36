// The leader's part for tasks that their node restarts in the same container. The node applies the restart policy. The
// leader requests restarts, and moves a task that keeps failing.
import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  awaitsRestart,
  isBetweenRuns,
  restartsOf,
} from '../../../shared/model/service/restart-policy.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { taskReason } from '../../../shared/reasons/read.ts';
import { isDrained } from '../../model/nodes/node-state.ts';
import {
  acceptsRestartRequest,
  isRestartHeld,
  restartsOnNode,
} from '../../model/services/restart-request.ts';
import { isReplicatedService } from '../../model/volumes/reboot.ts';
import { hasWrittenData } from '../../model/volumes/task-data.ts';
import { hasSuccessorNode } from '../../safety/working-copy.ts';
import type { ReadView } from '../../store/types.ts';
import { nodeOf, type ServiceContext } from './context.ts';
import type { Entry, ServiceDraft } from './draft.ts';
import { localTie } from './volumes.ts';

/** A failing task moves after `minRestarts`. One that fails on every node moves at most `maxCount` times in a period. */
const FAILURE_MOVES = { minRestarts: 5, maxCount: 2, periodMs: 3_600_000 };
/** How long a task with files outside its mounts waits for a node that has announced its shutdown. */
const SHUTDOWN_WAIT_MS = 5 * 60_000;
/** How long a down node that has reported a restart has to be marked as ready. */
const RETURN_MS = 10_000;

/**
 * Sets `restarts_in_place` in the current tasks. Neither a label of the service nor an upgrade replaces them. A task keeps
 * the field while it has an open restart request, which its node would otherwise ignore.
 */
export function recordRestartMode(draft: ServiceDraft, service: Service, view: ReadView): void {
  const restartsInPlace = restartsOnNode(view, service) || undefined;
  for (const slot of draft.slots.values())
    for (const entry of slot.wanted) {
      const { task } = entry;
      if (task.restartsInPlace !== restartsInPlace && !awaitsRestart(task) && !isRestartHeld(task))
        entry.task = { ...task, restartsInPlace };
    }
}

/** Reports whether `restart` applies to a task that only lacks the forced update of a restart or of its rollback. */
export function isRestartable(service: Service, task: Task, context: ServiceContext): boolean {
  const { restartSpecVersion, specVersion, spec } = service;
  const isRolledBack =
    task.specVersion === restartSpecVersion &&
    (spec?.task?.forceUpdate ?? 0) < (task.spec?.forceUpdate ?? 0);
  const node = nodeOf(context, task);
  if (specVersion !== restartSpecVersion && !isRolledBack) return false;
  if (!restartsOnNode(context.cluster.view, service) || !acceptsRestartRequest(task, node))
    return false;
  return !context.dirty.isDirty(withVersionOf(service, task, task.specVersion), node);
}

/** Returns the task with the forced update and the labels of its service. */
export function withVersionOf(service: Service, task: Task, specVersion: number): Task {
  const { forceUpdate = 0, largeIntegers } = service.spec?.task ?? {};
  const spec = task.spec && { ...task.spec, forceUpdate, largeIntegers };
  return { ...task, spec, specVersion, serviceLabels: service.spec?.labels ?? {} };
}

/**
 * Reports whether a task keeps its container through the planned reboot of its node. The claims of cluster volumes are
 * released only when their tasks end, and the reboot waits for that.
 */
export function canBeHeld(task: Task, context: ServiceContext): boolean {
  return !task.volumes?.attachments.length && acceptsRestartRequest(task, nodeOf(context, task));
}

/** Lets a task start that was stopped for a reboot. */
export function releaseHold(entry: Entry): void {
  const { task } = entry;
  if (task.restartRequest && isRestartHeld(task))
    entry.task = { ...task, restartRequest: { ...task.restartRequest, isHeld: false } };
}

/** Returns the record for the replacement if a failing task should be tried on another node, which must cost no data. */
export function failureMoveOf(
  service: Service,
  task: Task,
  context: ServiceContext,
): Task['failureMoves'] {
  const { cluster, nowMs } = context;
  const node = nodeOf(context, task);
  if (!isBetweenRuns(task) || task.status?.hasFiles !== false || node === undefined)
    return undefined;
  if (restartsOf(task.status) < FAILURE_MOVES.minRestarts || !isReplicatedService(service))
    return undefined;
  const { count = 0, atMs = 0 } = task.failureMoves ?? {};
  const recent = nowMs - cluster.adjust(atMs) < FAILURE_MOVES.periodMs ? count : 0;
  if (recent >= FAILURE_MOVES.maxCount) return undefined;
  if (localTie(cluster, service, task) || hasWrittenData(service, task, node)) return undefined;
  return hasSuccessorNode(cluster.view, service, task)
    ? { count: recent + 1, atMs: nowMs }
    : undefined;
}

/** Returns until when a task on a down node is kept for the files in its container. A drain of the node ends the wait. */
export function shutdownWaitUntilMs(task: Task, context: ServiceContext): number {
  const { cluster, nowMs } = context;
  const node = nodeOf(context, task);
  if (!isOnNode(task) || node === undefined || isDrained(node)) return 0;
  const downAtMs = nowMs - cluster.downForMs(node.id);
  if (task.status?.hasFiles && taskReason(task.status)?.code === 'host-shutdown')
    return downAtMs + SHUTDOWN_WAIT_MS;
  // The first status after the boot replaces the announcement, and can be stored before the node is marked as ready.
  const restartedAtMs =
    restartsOf(task.status) > 0 ? cluster.adjust(task.meta?.createdAtMs ?? 0) : 0;
  return restartedAtMs > downAtMs ? restartedAtMs + RETURN_MS : 0;
}

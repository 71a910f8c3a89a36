import { adjustDeadline } from '../../../shared/clock-steps.ts';
import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { isTerminal } from '../../../shared/model/service/task-state.ts';
import { MOVE_TIMEOUT_MS, VOLUME_HOLD_MS } from '../../model/move-timeouts.ts';
import { isReplicatedService, rebootEffect } from '../../model/reboot.ts';
import type { ClusterContext, ServiceContext } from './context.ts';
import { type Entry, isRunning, observed, type ServiceDraft, type Slot } from './draft.ts';
import { isDown, isDrained } from './nodes.ts';
import { startsFirst } from './order.ts';
import { restartPolicyOf, updatePolicyOf } from './policy.ts';
import { isPaused, moveAway } from './restart.ts';
import { createdAtMs, newTask } from './tasks.ts';
import { canOverlap, isNeededPlugin, localTie, losesVolume } from './volumes.ts';

/**
 * A replacement task that is not ready within this time no longer blocks the next move to another node, so that every
 * task gets a chance to be placed.
 */
const UP_TIMEOUT_MS = 60_000;

/**
 * Returns a predicate for tasks that should move gracefully, because their node is being drained and its deadline has
 * not passed, because their node is about to reboot, or because a move was requested.
 * Only tasks of replicated services can move.
 */
export function leavingCheck(service: Service, cluster: ClusterContext): (task: Task) => boolean {
  if (!isReplicatedService(service)) return () => false;
  const requested = new Set(movesOf(service, cluster));
  return (task) => {
    if (task.nodeId === '') return false;
    const node = cluster.node(task.nodeId);
    if (node === undefined || isDown(node)) return false;
    const effect = rebootEffect(cluster.locations, node, service, task);
    if (effect === 'restart') return false;
    if (!isDrained(node) && !requested.has(task.id) && effect !== 'move') return false;
    if (localTie(cluster, service, task) !== undefined) return false;
    if (losesVolume(cluster, task) || isNeededPlugin(cluster, service, node.id)) return false;
    return !isDrained(node) || drainUntilMs(task, cluster) > cluster.nowMs;
  };
}

/**
 * Moves tasks to other nodes according to the service's update order, parallelism and delay. If the service has no
 * update configuration, all its tasks leave a drained node at once.
 */
export function moveTasks(draft: ServiceDraft, service: Service, context: ServiceContext): void {
  const { cluster, nowMs, leaving } = context;
  const slots = [...draft.slots.values()].filter((slot) =>
    slot.wanted.some(({ task }) => leaving(task)),
  );
  forgetMoves(draft, service, slots, context);
  if (slots.length === 0) return;
  const { parallelism, delayMs, order } = updatePolicyOf(service, false);
  const isLimited =
    parallelism > 0 && (service.spec?.update !== undefined || isMoveRequested(service));
  let free = isLimited ? parallelism : Number.POSITIVE_INFINITY;
  if (isLimited) {
    for (const slot of draft.slots.values()) {
      const untilMs = movingUntilMs(slot, delayMs, context);
      if (untilMs <= nowMs) continue;
      free -= 1;
      draft.wakeAt(untilMs);
    }
  }
  // Tasks that are not serving move first. They count towards the parallelism until their replacement is ready.
  const serves = (slot: Slot) => Number(slot.wanted.some(isServing));
  for (const slot of slots.sort((a, b) => serves(a) - serves(b) || a.number - b.number)) {
    const old = slot.wanted.filter(({ task }) => leaving(task));
    for (const { task } of old) {
      // A move for a reboot has no deadline. The maintenance plan ends it.
      const untilMs = untilMsOf(task, service, cluster);
      if (untilMs > nowMs) draft.wakeAt(untilMs);
    }
    // Skip a slot that has a replacement. `finishSlot` stops the old task when the new one is ready.
    if (slot.wanted.some((entry) => !old.includes(entry) && !isTerminal(observed(entry)))) continue;
    const isUp = old.some(isServing);
    if (isUp && free <= 0) continue;
    free -= 1;
    const [first] = old;
    if (first === undefined) continue;
    const overlaps =
      startsFirst(order, first.task, context) && canOverlap(cluster, service, first.task, 'move');
    if (isUp && overlaps && canReplace(first)) {
      // While an update is paused, move the task with its current spec so that the update does not spread.
      const like = isPaused(service) ? { like: first.task } : {};
      draft.create(
        slot,
        newTask(cluster, service, { slot, desiredState: TaskState.RUNNING, ...like }),
      );
    } else for (const entry of old) moveAway(draft, service, slot, entry, 'drained', context);
  }
}

/** Sets the stop reason on tasks that this round stops because they were requested to move to another node. */
export function explainMoves(
  draft: ServiceDraft,
  { moves }: Service,
  { leaving }: ServiceContext,
): void {
  if (moves === undefined) return;
  for (const { wanted, entries } of draft.slots.values()) {
    if (wanted.length === 0) continue;
    for (const entry of entries) {
      const stopReason = moves.reasons[entry.task.id];
      const isStopped = entry.task.desiredState !== entry.stored?.desiredState;
      if (stopReason === undefined || !isStopped) continue;
      if (isRunning(entry) && leaving(entry.task)) entry.task = { ...entry.task, stopReason };
    }
  }
}

function isServing(entry: Entry): boolean {
  return isRunning(entry) && entry.task.status?.healthy === true;
}

function canReplace({ task }: Entry): boolean {
  return restartPolicyOf(task).condition !== 'none';
}

/** Returns the time until which the slot's new task counts towards the parallelism. It may be in the past. */
function movingUntilMs(slot: Slot, delayMs: number, { leaving, cluster }: ServiceContext): number {
  const current = slot.wanted.find(({ task }) => !leaving(task));
  if (current === undefined) return 0;
  const sinceMs = Math.min(cluster.nowMs, createdAtMs(current.task, cluster));
  return sinceMs + (isServing(current) ? delayMs : Math.max(delayMs, UP_TIMEOUT_MS));
}

function movesOf(service: Service, cluster: ClusterContext): readonly string[] {
  return movesUntilMs(service, cluster) > cluster.nowMs ? (service.moves?.taskIds ?? []) : [];
}

function movesUntilMs({ moves }: Service, { adjust }: ClusterContext): number {
  if (moves === undefined) return 0;
  return adjustDeadline(adjust, moves.untilMs, moves.untilMs - MOVE_TIMEOUT_MS);
}

function isMoveRequested({ moves }: Service): boolean {
  return moves !== undefined;
}

/** Returns the drain deadline. It is 0 (immediately) if there is none, as on a node drained by an older version. */
function drainUntilMs({ nodeId }: Task, cluster: ClusterContext): number {
  const { spec, meta } = cluster.node(nodeId) ?? {};
  if (!spec?.drainUntilMs) return 0;
  return adjustDeadline(cluster.adjust, spec.drainUntilMs, meta?.updatedAtMs ?? cluster.nowMs);
}

function untilMsOf(task: Task, service: Service, cluster: ClusterContext): number {
  return drainUntilMs(task, cluster) || movesUntilMs(service, cluster);
}

/**
 * Clears a volume move that has expired because the client that copies the volume stopped renewing it, so that tasks
 * stop waiting for the volume.
 */
export function forgetVolumeMove(draft: ServiceDraft, { nowMs, adjust }: ClusterContext): void {
  const { service } = draft;
  if (service?.volumeMove === undefined) return;
  const stored = service.volumeMove.untilMs;
  const untilMs = adjustDeadline(adjust, stored, stored - VOLUME_HOLD_MS);
  if (untilMs > nowMs) draft.wakeAt(untilMs);
  else draft.service = { ...service, volumeMove: undefined };
}

/**
 * Clears the service's request to move tasks to other nodes, once those tasks have moved or the request's deadline has
 * passed.
 */
function forgetMoves(
  draft: ServiceDraft,
  service: Service,
  slots: readonly Slot[],
  { cluster }: ServiceContext,
): void {
  if (service.moves === undefined) return;
  const left = new Set(movesOf(service, cluster));
  if (slots.some(({ wanted }) => wanted.some(({ task }) => left.has(task.id)))) return;
  draft.service = { ...service, moves: undefined };
}

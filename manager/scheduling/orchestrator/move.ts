import { adjustDeadline } from '../../../shared/clock-steps.ts';
import { type Service, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { awaitsResponse } from '../../../shared/model/service/readiness.ts';
import { slotName } from '../../../shared/model/service/task-name.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import { reasonText } from '../../../shared/reasons/text.ts';
import { stopFields } from '../../../shared/reasons/write.ts';
import { currentPolicyOf } from '../../model/services/service-policy.ts';
import { VOLUME_HOLD_MS } from '../../model/volumes/move-timeouts.ts';
import type { StopCause } from '../../safety/causes.ts';
import {
  awaitsReplacement,
  canBeMoved,
  hasSuccessorNode,
  staysWithData,
} from '../../safety/working-copy.ts';
import type { ClusterContext, ServiceContext } from './context.ts';
import { movesOf } from './departure.ts';
import {
  type Entry,
  isRunning,
  isServing,
  observed,
  type ServiceDraft,
  type Slot,
} from './draft.ts';
import { unreadyUntilMs } from './handover.ts';
import { startsFirst } from './order.ts';
import { budgetOf, permitStop, RECHECK_RULES_MS } from './permit.ts';
import { newReplacement, stopAndReplace } from './restart.ts';
import { createdAtMs } from './tasks.ts';
import { canOverlap } from './volumes.ts';

/**
 * A replacement task that is not ready within this time no longer blocks the next move to another node, so that every
 * task gets a chance to be placed.
 */
const UP_TIMEOUT_MS = 60_000;

/**
 * Moves tasks to other nodes according to the service's update order, parallelism and delay. In stop-first order, the
 * replacement is prepared while the old task still runs, and `handover.ts` then stops the old task.
 */
export function moveTasks(draft: ServiceDraft, service: Service, context: ServiceContext): void {
  const { nowMs, leaving } = context;
  const slots = [...draft.slots.values()].filter((slot) =>
    slot.wanted.some(({ task }) => leaving(task)),
  );
  forgetMoves(draft, service, slots, context);
  if (slots.length === 0) return;
  const { delayMs } = currentPolicyOf(service);
  const budget = budgetOf(draft, service, context);
  let busy = 0;
  for (const slot of draft.slots.values()) {
    const untilMs = movingUntilMs(draft, slot, delayMs, context);
    if (untilMs <= nowMs) continue;
    busy += 1;
    draft.wakeAt(untilMs);
  }
  // Tasks that are not serving move first. They count towards the parallelism until their replacement is ready.
  const serves = (slot: Slot) => Number(slot.wanted.some(isServing));
  for (const slot of slots.sort((a, b) => serves(a) - serves(b) || a.number - b.number)) {
    const old = slot.wanted.filter(({ task }) => leaving(task));
    const serving = old.find(isServing);
    const first = serving ?? old[0];
    const departure = first && leaving(first.task);
    if (departure === undefined) continue;
    const { cause, untilMs } = departure;
    if (untilMs > nowMs) {
      if (Number.isFinite(untilMs)) draft.wakeAt(untilMs);
      const others = slot.wanted.filter((entry) => !old.includes(entry));
      // A replacement that has failed is restarted while the old task serves.
      if (others.some((entry) => serving !== undefined || !isTerminal(observed(entry)))) {
        if (serving !== undefined) draft.moveProblem ??= replacementProblem(slot, serving);
        continue;
      }
      if (serving !== undefined) {
        if (budget.openings(cause, busy, serving.task) <= 0) {
          draft.moveProblem ??= budget.refusal(cause, [serving.task]);
          continue;
        }
        if (beginHandover(draft, service, slot, serving, cause, context)) {
          busy += 1;
          continue;
        }
      }
    }
    const { approval, refusal } = permitStop(draft, slot, old, cause, context);
    draft.moveProblem = refusal ?? draft.moveProblem;
    if (approval === undefined) continue;
    busy += 1;
    for (const entry of old) stopAndReplace(draft, service, slot, entry, approval, context);
  }
}

/** Creates the replacement of a serving task beside it, or waits for a node. Returns false if the task stops first. */
function beginHandover(
  draft: ServiceDraft,
  service: Service,
  slot: Slot,
  old: Entry,
  cause: StopCause,
  context: ServiceContext,
): boolean {
  const { cluster, nowMs } = context;
  const { task } = old;
  if (cause === 'drain' && staysWithData(cluster.view, service, task)) return false;
  const { order } = currentPolicyOf(service);
  const isStartedFirst =
    startsFirst(service, order, task, context) && canBeMoved(cluster.view, task);
  // A task that stops first only because of its data still keeps running until its replacement is prepared.
  const isPreparedFirst =
    isStartedFirst || (order === 'start-first' && canBeMoved(cluster.view, task));
  const mustWait = awaitsReplacement(cluster.view, service, task, cause);
  if (!isPreparedFirst && !mustWait) return false;
  if (canOverlap(cluster, service, task, 'move')) {
    const desiredState = isStartedFirst ? TaskState.RUNNING : TaskState.READY;
    draft.create(slot, newReplacement(cluster, service, task, { slot, desiredState }));
    return true;
  }
  if (!mustWait || hasSuccessorNode(cluster.view, service, task)) return false;
  draft.moveProblem ??= { code: 'no-successor-node', task: slotName(task) };
  draft.wakeAt(nowMs + RECHECK_RULES_MS);
  return true;
}

/** Returns the last error of the tasks that were to replace a serving task. */
function replacementProblem(slot: Slot, old: Entry): Reason | undefined {
  const newer = slot.entries.slice(0, slot.entries.indexOf(old));
  const error = newer.find(({ task }) => task.status?.err)?.task.status?.err;
  return error ? { code: 'replacement-delayed', task: slotName(old.task), error } : undefined;
}

/** Records why tasks that have to move keep running, and the stop reason of those that this round stops. */
export function explainMoves(
  draft: ServiceDraft,
  { moves }: Service,
  { leaving }: ServiceContext,
): void {
  const { service } = draft;
  const moveProblem = draft.moveProblem && reasonText(draft.moveProblem);
  if (service !== undefined && service.moveProblem !== moveProblem)
    draft.service = { ...service, moveProblem };
  for (const slot of draft.slots.values()) {
    for (const entry of slot.entries) {
      const { task, stored } = entry;
      if (isWanted(task.desiredState) || !stored || !isWanted(stored.desiredState)) continue;
      const cause = slot.wanted.length > 0 ? leaving(task)?.cause : undefined;
      const requested = cause && isRunning(entry) ? moves?.reasons[task.id] : undefined;
      if (cause === 'unreachable')
        entry.task = { ...task, ...stopFields({ code: 'node-outward-only' }) };
      else if (requested !== undefined)
        entry.task = { ...task, ...stopFields({ code: 'rebalanced', text: requested }) };
      // A task can write its first file after the search that allowed its move. Only a drain lists the files that it deletes.
      if (task.restartsInPlace && cause !== undefined && cause !== 'drain')
        entry.task = { ...entry.task, wasGivenUp: true };
    }
  }
}

/** Returns the time until which the slot's new task counts towards the parallelism. It may be in the past. */
function movingUntilMs(
  draft: ServiceDraft,
  slot: Slot,
  delayMs: number,
  context: ServiceContext,
): number {
  const { leaving, cluster } = context;
  const current = slot.wanted.find(({ task }) => !leaving(task));
  if (current === undefined) return 0;
  const sinceMs = Math.min(cluster.nowMs, createdAtMs(current.task, cluster));
  const isMonitored = slot.wanted.some(({ task }) => leaving(task)?.cause === 'rebalance');
  return Math.max(
    sinceMs + (isServing(current) && !isMonitored ? delayMs : Math.max(delayMs, UP_TIMEOUT_MS)),
    isRunning(current) && awaitsResponse(current.task)
      ? unreadyUntilMs(draft, current, context)
      : 0,
  );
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

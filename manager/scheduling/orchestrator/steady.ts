import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isBetweenRuns } from '../../../shared/model/service/restart-policy.ts';
import { isRestartHeld } from '../../model/services/restart-request.ts';
import { isUpdating } from '../../model/services/service-policy.ts';
import { isDirty, type ServiceContext } from './context.ts';
import { type ServiceDraft, type Slot, stateOf } from './draft.ts';
import { evictionReasonOf } from './eviction-reason.ts';
import { hasOpenSteps } from './pre-start.ts';
import { isPaused } from './restart.ts';
import { isOccupied } from './scale.ts';
import { isDirtySlot } from './update.ts';

/** Describes a service whose slots do not depend on each other, so that each can be reconciled separately. */
export type SteadyState = Readonly<{
  /** Has a 1 at the number of each slot that counts as a replica. It is empty for global services and jobs. */
  replicas: Uint8Array;
}>;

/**
 * Returns the steady state that a service has once the draft's writes are committed. Returns undefined while a decision
 * spans several slots, as during an update, its `pre_start` steps or a move, and for a replicated job.
 */
export function steadyStateOf(
  draft: ServiceDraft,
  service: Service,
  context: ServiceContext,
): SteadyState | undefined {
  const mode = service.spec?.mode?.$case ?? 'replicated';
  if (mode === 'replicatedJob' || draft.service !== service || isUpdating(service))
    return undefined;
  if (service.moves !== undefined || service.volumeMove !== undefined) return undefined;
  if (service.workingVersion !== undefined) return undefined;
  if (hasOpenSteps(draft) || draft.oneOffs.entries.length > 0) return undefined;
  const numbers: number[] = [];
  let highest = 0;
  for (const slot of draft.slots.values()) {
    if (mode === 'globalJob' ? slot.wanted.length > 1 : !isIndependent(service, slot, context)) {
      return undefined;
    }
    if (mode !== 'replicated' || !isOccupied(slot)) continue;
    numbers.push(slot.number);
    highest = Math.max(highest, slot.number);
  }
  if (mode === 'replicated' && numbers.length !== (replicasOf(service.spec) ?? 1)) return undefined;
  const replicas = new Uint8Array(highest + 1);
  for (const number of numbers) replicas[number] = 1;
  return { replicas };
}

/**
 * Reports whether a service's slot takes part in no decision that involves other slots. Those decisions are when to stop
 * one of two tasks, when to move a task, and whether to start an update.
 */
export function isIndependent(service: Service, slot: Slot, context: ServiceContext): boolean {
  const { wanted } = slot;
  if (wanted.length > 1 || wanted.some(({ task }) => context.leaving(task))) return false;
  if (wanted.some(({ task }) => task.awaitedPorts)) return false;
  return isPaused(service) || !isDirtySlot(slot, context) || !isOccupied(slot);
}

/**
 * Reports whether a slot of a steady service has a single task, which is up to date, starting or running, and can stay
 * on its node. Most slots are in this state, and need no further checks.
 */
export function isHealthyReplica(
  service: Service,
  tasks: readonly Task[],
  context: ServiceContext,
): boolean {
  const task = tasks.length === 1 ? tasks[0] : undefined;
  if (task?.desiredState !== TaskState.RUNNING || stateOf(task) > TaskState.RUNNING) return false;
  if (isDirty(context, task) || context.leaving(task)) return false;
  if (isBetweenRuns(task) || isRestartHeld(task)) return false;
  return evictionReasonOf(context, service, task) === undefined;
}

// Stops the users of a transfer's data. The transaction that begins the switch has the stops and their permits.
import type { Task, VolumeReplacement } from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { isOneOff } from '../../shared/model/service/one-off.ts';
import { isWanted } from '../../shared/model/service/task-state.ts';
import { other } from '../../shared/reasons/codes.ts';
import type { Presence } from '../model/loop/presence.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { availabilityGroupOf, otherMembersOf } from '../model/services/availability-group.ts';
import { replicaTasks } from '../model/services/replica-tasks.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { taskStopAction } from '../store/desired-state.ts';
import type { ReadView } from '../store/types.ts';
import { isReady } from './availability.ts';
import type { StopCause } from './causes.ts';
import { byBudget, type Grant } from './grant.ts';
import { claimExemption, requestPermit } from './stop.ts';
import { replacementTransfer, type Transfer } from './transfers.ts';

/** The budget that a transfer asks. The users in `exempt` stop regardless, because the operator has asked for that. */
export type StopTerms = Readonly<{ cause: StopCause; exempt?: readonly Task[] }>;

/** Returns the actions that stop all users of a transfer together, or the first reason against that. */
export function grantTransfer(
  view: ReadView,
  transfer: Transfer,
  { cause, exempt = [] }: StopTerms,
  presence?: Presence,
): Grant {
  const running = runningUsers(transfer);
  const awaited = running.find(transfer.awaits);
  if (awaited !== undefined) return { refusal: other(unfinishedText(awaited)) };
  const actions = exemptStops(view, { ...transfer, phase: 'switching' }, exempt);
  const guarded = running.filter((task) => !exempt.includes(task));
  for (const { budget, tasks } of byBudget(view, guarded, presence)) {
    const { approval, refusal } = requestPermit(budget, cause, tasks);
    if (approval === undefined) return { refusal };
    const stops = tasks.map((task) => approval.approve(taskStopAction(task, transfer.stopReason)));
    actions.push(...approval.record, ...stops);
  }
  return { actions };
}

/** Returns the stops of the users that are still wanted although the switch has begun. */
export function remainingStops(view: ReadView, transfer: Transfer): StoreAction[] {
  return exemptStops(
    view,
    transfer,
    runningUsers(transfer).filter((task) => !transfer.awaits(task)),
  );
}

export function runningUsers({ users }: Transfer): Task[] {
  return users().filter(({ desiredState }) => isWanted(desiredState));
}

export function unfinishedText(task: Task): string {
  return isOneOff(task)
    ? `"shoal run" has a task of ${task.serviceName} running. Wait until it has exited, or interrupt it`
    : `a task of ${task.serviceName} has not finished yet`;
}

export function overdueText(view: ReadView, { serviceName, nodeId }: Task): string {
  return isDown(view.get('node', nodeId))
    ? `node ${hostnameOf(view, nodeId)} is down, so it is unknown whether the task of ${serviceName} has exited`
    : `a task of ${serviceName} did not exit in time`;
}

/**
 * An operator who replaces the data of all ready replicas, or of several replicas of one service, has asked for them to
 * stop together. A conversion keeps the data, so it has no such reason.
 */
export function replacementTerms(
  view: ReadView,
  replacement: VolumeReplacement,
): Required<StopTerms> {
  const users = runningUsers(replacementTransfer(view, replacement));
  const isConversion = replacement.volumes.some((one) => one.isConversion);
  const exempt = (isConversion ? [] : byBudget(view, users)).flatMap(({ tasks }) => {
    const service = view.get('service', tasks[0]?.serviceId ?? '');
    if (service === undefined) return [];
    const isWhole = [service, ...otherMembersOf(view, service)]
      .flatMap(({ id }) => replicaTasks(view, id))
      .every((task) => !isReady(view, task) || tasks.includes(task));
    return isWhole || (tasks.length > 1 && availabilityGroupOf(service) === undefined) ? tasks : [];
  });
  return { cause: 'replacement', exempt };
}

function exemptStops(view: ReadView, transfer: Transfer, tasks: readonly Task[]): StoreAction[] {
  const facts = { view, transfer, service: undefined, tasks: transfer.users };
  const approval = claimExemption(facts, 'transfer', tasks);
  return tasks.map((task) => approval.approve(taskStopAction(task, transfer.stopReason)));
}

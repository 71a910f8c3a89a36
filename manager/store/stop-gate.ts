// Rejects a write that stops or deletes a running task without a cause. The manager that proposes the write checks it.
// The replicas do not, because the log does not contain the approvals.
import { ShoalError } from '../../shared/errors.ts';
import { type Task, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { isAttachment } from '../../shared/model/network/attachment.ts';
import { awaitsRestart } from '../../shared/model/service/restart-policy.ts';
import { isOnNode, isTerminal, isWanted } from '../../shared/model/service/task-state.ts';
import type { ReadView } from './types.ts';

/** The effect of an action that stops, restarts or deletes a task. */
export type TaskStop = Readonly<{ kind: 'stop' | 'restart' | 'delete'; taskId: string }>;

/** The approved actions, each with the actions that record its permit. A copy of an action is not approved. */
const APPROVED = new WeakMap<StoreAction, readonly StoreAction[]>();

/**
 * Lets an action pass `checkStops`, in a transaction that checks the versions of the same objects as `record`. The layer check allows
 * only `safety/stop.ts` to call it.
 */
export function approveStop(action: StoreAction, record: readonly StoreAction[]): StoreAction {
  APPROVED.set(action, record);
  return action;
}

export function stopOf({ action }: StoreAction): TaskStop | undefined {
  if (action?.$case === 'remove')
    return action.value.kind === 'task' ? { kind: 'delete', taskId: action.value.id } : undefined;
  if (action?.$case === 'taskDesiredState') {
    const { taskId, desiredState } = action.value;
    return isWanted(desiredState) ? undefined : { kind: 'stop', taskId };
  }
  const object = action?.$case === 'update' ? action.value.kind : undefined;
  if (object?.$case !== 'task') return undefined;
  const { id: taskId, desiredState } = object.value;
  if (!isWanted(desiredState)) return { kind: 'stop', taskId };
  return awaitsRestart(object.value) ? { kind: 'restart', taskId } : undefined;
}

/** Throws ShoalError `internal` if the transaction stops or deletes a task without the approval that this requires. */
export function checkStops(view: Pick<ReadView, 'get'>, actions: readonly StoreAction[]): void {
  let checked: ReadonlySet<string | undefined> | undefined;
  for (const action of actions) {
    const stop = stopOf(action);
    const task = stop && view.get('task', stop.taskId);
    if (stop === undefined || task === undefined || !needsApproval(action, task)) continue;
    if (stop.kind === 'restart' && !isNewRequest(action, task)) continue;
    const record = APPROVED.get(action);
    if (record === undefined) throw rejection(stop, 'the write has no permit and no exemption');
    if (record.length === 0) continue;
    checked ??= new Set(actions.map(checkedKey));
    if (!record.map(checkedKey).every((key) => key === undefined || checked?.has(key)))
      throw rejection(stop, 'the transaction does not record its permit');
  }
}

function needsApproval({ action }: StoreAction, task: Task): boolean {
  // The attachment of a standalone container is stored as a task, but it has no process.
  if (isAttachment(task) || isTerminal(task.status?.state ?? TaskState.NEW)) return false;
  if (action?.$case !== 'remove') return isWanted(task.desiredState);
  // A deletion without a version also succeeds if the scheduler assigns the task first. One with an old version fails.
  const { version } = action.value;
  return version === 0 || (version === task.meta?.version && isOnNode(task));
}

/** An update of an outdated version is no request, because the store rejects it as a conflict. */
function isNewRequest({ action }: StoreAction, stored: Task): boolean {
  const object = action?.$case === 'update' ? action.value.kind : undefined;
  return object?.value.meta?.version === stored.meta?.version && !awaitsRestart(stored);
}

/** Identifies the object whose version an action checks, if it checks one. */
function checkedKey({ action }: StoreAction): string | undefined {
  if (action?.$case === 'expect') return `${action.value.kind}/${action.value.id}`;
  const object = action?.$case === 'update' ? action.value.kind : undefined;
  return object && `${object.$case}/${object.value.id}`;
}

function rejection({ kind, taskId }: TaskStop, why: string): ShoalError {
  return new ShoalError('internal', `cannot ${kind} task ${taskId}: ${why}`);
}

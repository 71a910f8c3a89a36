// Reads the history of a service's slots.
import { type Task, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { isPreStart } from '../../shared/model/service/pre-start.ts';
import { slotName } from '../../shared/model/service/task-name.ts';
import { newestFirst } from '../../shared/model/service/task-order.ts';
import { displayName } from '../model/find.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { restartPolicyOf } from '../model/services/service-policy.ts';
import { isActive } from '../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../store/types.ts';

/** The tasks of one replica, or of one slot in a run of a job. */
export type Slot = Readonly<{
  /** Newest first. */
  tasks: readonly Task[];
  newest: Task;
  /** The newest task that should run and has not exited. A fallback for a kept task does not count. */
  live: Task | undefined;
}>;

/** A task that exits sooner than this has failed to start. */
export const EARLY_EXIT_MS = 60_000;

/** Groups tasks by slot. The `deleted` tasks only extend the history of the slots that still exist. */
export function slotsOf(tasks: readonly Task[], deleted: readonly Task[]): Slot[] {
  const counts = (task: Task) => !isPreStart(task) && task.desiredState !== TaskState.REMOVE;
  const keyOf = (task: Task) => `${task.jobIteration}/${task.slot || task.nodeId}`;
  const groups = Map.groupBy(tasks.filter(counts), keyOf);
  for (const task of deleted.filter(counts)) groups.get(keyOf(task))?.push(task);
  return [...groups.values()].flatMap((group) => {
    const [newest] = group.sort(newestFirst);
    const active = group.filter(isActive);
    const live = active.find(({ fallbackFor }) => fallbackFor === undefined) ?? active[0];
    return newest === undefined ? [] : { tasks: group, newest, live };
  });
}

export function stateOf({ status }: Task): TaskState {
  return status?.state ?? TaskState.NEW;
}

/** Reports whether a task runs. The last report of a node that is down does not count. */
export function isRunning(view: ReadView, task: Task): boolean {
  return (
    stateOf(task) === TaskState.RUNNING && isActive(task) && !isDown(view.get('node', task.nodeId))
  );
}

/** Returns when a leader stored the task's last change. The time in the status comes from the node's clock. */
export function changedAtMs({ meta }: Task): number {
  return meta?.updatedAtMs ?? 0;
}

/** Returns how long an exited task has existed after its restart delay. */
export function lifetimeMs(task: Task): number {
  return Math.max(
    0,
    changedAtMs(task) - Math.max(task.meta?.createdAtMs ?? 0, task.startNotBeforeMs),
  );
}

/**
 * Reports whether a task has failed. An exit with code 0 counts only if it is early and is followed by a quick restart,
 * because some programs exit after a batch of work, or use a long restart delay as their schedule.
 */
export function isFailure(task: Task): boolean {
  const state = stateOf(task);
  if (task.stopReason !== undefined) return false;
  if (state !== TaskState.COMPLETE)
    return state === TaskState.FAILED || state === TaskState.REJECTED;
  const { condition, delayMs = 0 } = restartPolicyOf(task);
  return condition === 'any' && delayMs < EARLY_EXIT_MS && lifetimeMs(task) < EARLY_EXIT_MS;
}

/**
 * Reports whether a task had a successor before its end was stored, as when it died with its host. The successor of a
 * crash is created in the transaction that last changes the failed task.
 */
export function wasReplacedFirst(task: Task, tasks: readonly Task[]): boolean {
  const successor = tasks[tasks.indexOf(task) - 1];
  return successor !== undefined && (successor.meta?.createdAtMs ?? 0) < changedAtMs(task);
}

/** Reports whether the slot's last task has failed, and its restart policy allows no replacement. */
export function hasGivenUp({ newest, live }: Slot): boolean {
  if (live !== undefined || !isFailure(newest)) return false;
  const { condition, maxAttempts } = restartPolicyOf(newest);
  return condition === 'none' || (maxAttempts > 0 && newest.desiredState === TaskState.SHUTDOWN);
}

/** Returns a task's name. The task of a global service is named by its node. */
export function nameOfTask(view: ReadView, task: Task): string {
  const node = task.slot === 0 ? view.get('node', task.nodeId) : undefined;
  return node ? `${task.serviceName} on ${displayName('node', node)}` : slotName(task);
}

export function failureText(task: Task): string {
  if (stateOf(task) === TaskState.COMPLETE) return 'it exited with code 0, but must keep running';
  return (task.status?.err || task.status?.message || 'unknown reason').replace(/^task: /, '');
}

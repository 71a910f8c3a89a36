import { type Service, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { jobIterationOf } from '../../../shared/model/jobs/jobs.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import type { ServiceContext } from './context.ts';
import { type Entry, observed, type ServiceDraft, type Slot } from './draft.ts';
import { finishSlot } from './handover.ts';
import { mayStillRun } from './partition.ts';
import { exitedOnItsOwn, shouldRestart, superviseSlot } from './restart.ts';
import { clearNodes, nodesFor, removeAll } from './scale.ts';
import { startPrepared } from './start.ts';
import { newTask } from './tasks.ts';

/**
 * Reconciles a job, in which each slot needs one completed task. A slot whose task failed permanently is abandoned
 * while the others continue. Every spec change starts a new iteration, and tasks of earlier iterations do not count.
 */
export function stepJob(draft: ServiceDraft, service: Service, context: ServiceContext): void {
  const iteration = jobIterationOf(service) ?? 0;
  const mode = service.spec?.mode;
  for (const slot of draft.slots.values()) retire(draft, slot, iteration);
  if (mode?.$case === 'globalJob') clearNodes(draft, service, context);
  for (const slot of draft.slots.values()) {
    if (isDone(slot, iteration)) dropSpares(draft, slot);
    else superviseSlot(draft, service, slot, context);
  }
  const free =
    mode?.$case === 'replicatedJob'
      ? freeSlots(draft, mode.value, iteration)
      : nodesFor(service, context)
          .map(({ id }) => draft.slot(0, id))
          .filter((slot) => isFree(slot, iteration));
  for (const slot of free) {
    // The previous iteration's task must stop first, because both could work on the same data.
    const isHeldUp = slot.entries.some(
      (entry) => !entry.removed && mayStillRun(entry.task, context),
    );
    const desiredState = isHeldUp ? TaskState.READY : TaskState.RUNNING;
    draft.create(slot, newTask(context.cluster, service, { slot, desiredState }));
  }
  for (const slot of draft.slots.values()) {
    finishSlot(draft, slot, context);
    startPrepared(draft, slot, context);
  }
}

/**
 * Stops the tasks of all iterations except `iteration`, and keeps terminated tasks as history. If `iteration` is
 * undefined, all are stopped.
 */
export function retire(draft: ServiceDraft, slot: Slot, iteration: number | undefined): void {
  for (const entry of slot.entries) {
    const isPast = entry.task.jobIteration !== iteration;
    const state = observed(entry);
    if (isPast && !isTerminal(state)) draft.stop([entry], 'job', TaskState.REMOVE);
    if (!isWanted(entry.task.desiredState)) continue;
    if (state === TaskState.COMPLETE) draft.stop([entry], 'exited', TaskState.COMPLETE);
    else if (isPast) draft.stop([entry], 'exited');
  }
}

/** Returns the next slots to run, within the concurrency limit. */
function freeSlots(
  draft: ServiceDraft,
  { maxConcurrent = 1, totalCompletions = maxConcurrent }: JobSize,
  iteration: number,
): Slot[] {
  let freeSlots = maxConcurrent;
  for (const slot of draft.slots.values()) {
    if (slot.number > totalCompletions) removeAll(draft, [slot], 'job');
    else if (slot.wanted.length > 0) freeSlots -= 1;
  }
  const free: Slot[] = [];
  for (let number = 1; number <= totalCompletions && free.length < freeSlots; number++) {
    const slot = draft.slots.get(String(number));
    if (slot === undefined || isFree(slot, iteration)) free.push(draft.slot(number, ''));
  }
  return free;
}

type JobSize = { maxConcurrent?: number | undefined; totalCompletions?: number | undefined };

function isFree(slot: Slot, iteration: number): boolean {
  if (slot.wanted.length > 0 || isDone(slot, iteration)) return false;
  const newest = ofIteration(slot, iteration)[0]?.task;
  return newest === undefined || !exitedOnItsOwn(newest) || shouldRestart(newest, slot);
}

function isDone(slot: Slot, iteration: number): boolean {
  return ofIteration(slot, iteration).some((entry) => observed(entry) === TaskState.COMPLETE);
}

function ofIteration(slot: Slot, iteration: number): Entry[] {
  return slot.entries.filter(({ removed, task }) => !removed && task.jobIteration === iteration);
}

/**
 * Cancels surplus tasks in a completed slot. They occur if a lost node returns with a completed task that was already
 * replaced. A replacement that has started is allowed to finish, because partial work can be worse than repeated work.
 */
function dropSpares(draft: ServiceDraft, slot: Slot): void {
  for (const entry of slot.wanted) {
    const state = observed(entry);
    if (state < TaskState.STARTING || isTerminal(state)) draft.stop([entry], 'not-started');
  }
}

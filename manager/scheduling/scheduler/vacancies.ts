import { type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import type { Change, ReadView } from '../../store/types.ts';
import { isOnNode } from './usage.ts';

/** A slot keeps its room for this long. The orchestrator creates a replacement at once, also with a restart delay. */
const KEPT_MS = 5_000;
/** Maximum number of a service's tasks that are searched for the replacement of a stopped task. */
const MAX_SEARCHED = 100;

/** A replica has a slot number. A task of a global service has a node instead. */
export function slotKeyOf({ serviceId, slot, nodeId }: Task): string {
  return `${serviceId}/${slot || nodeId}`;
}

/** Tracks the slots whose task has left its node, and whose replacement has no node yet. */
export class Vacancies {
  /** In the order of expiry. Each task counts as meant to run. */
  readonly #slots = new Map<string, Readonly<{ task: Task; untilMs: number }>>();

  get nextExpiryMs(): number | undefined {
    return this.#slots.values().next().value?.untilMs;
  }

  apply(change: Extract<Change, { table: 'task' }>, view: ReadView, nowMs: number): void {
    const { object, previous, action } = change;
    const wasOnNode = previous !== undefined && isOnNode(previous);
    if (action === 'remove' || wasOnNode === isOnNode(object) || isPreStart(object)) return;
    if (this.#slots.size > 0) this.#slots.delete(slotKeyOf(object));
    if (!wasOnNode || !awaitsReplacement(view, object)) return;
    this.#expire(nowMs);
    const task = { ...object, desiredState: TaskState.RUNNING };
    this.#slots.set(slotKeyOf(object), { task, untilMs: nowMs + KEPT_MS });
  }

  /** Returns the last task of each vacant slot. */
  current(nowMs: number): Task[] {
    this.#expire(nowMs);
    return Array.from(this.#slots.values(), ({ task }) => task);
  }

  #expire(nowMs: number): void {
    for (const [slot, { untilMs }] of this.#slots) {
      if (untilMs > nowMs) return;
      this.#slots.delete(slot);
    }
  }
}

function awaitsReplacement(view: ReadView, ended: Task): boolean {
  if (ended.jobIteration !== undefined || ended.desiredState === TaskState.REMOVE) return false;
  // The task has exited by itself, and the orchestrator has not reacted yet.
  if (isWanted(ended.desiredState)) return ended.spec?.restart?.condition !== 'none';
  // Only reservations and host ports can keep a replacement pending until its predecessor has stopped.
  const hasHostPort = ended.ports.some(({ publishMode }) => publishMode === 'host');
  if (ended.spec?.resources?.reservations === undefined && !hasHostPort) return false;
  const slot = slotKeyOf(ended);
  return Iterator.from(view.tasksOfService(ended.serviceId))
    .take(MAX_SEARCHED)
    .some((task) => isWanted(task.desiredState) && isUnassigned(task) && slotKeyOf(task) === slot);
}

function isUnassigned({ status }: Task): boolean {
  return (status?.state ?? TaskState.NEW) < TaskState.ASSIGNED;
}

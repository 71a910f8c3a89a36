import { type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import type { AssignmentSaver } from './assignment-saver.ts';
import type { StoppingTask } from './predecessors.ts';

/**
 * Makes the stop of a task durable before anyone relies on it, because a reboot would otherwise start the task from the saved
 * assignments. The managers rely on a terminal status, and a task that takes over the data relies on the stop itself.
 */
export class Revocations {
  readonly #saver: Pick<AssignmentSaver, 'flush'>;
  readonly #unsaved = new Map<string, StoppingTask>();

  constructor(saver: Pick<AssignmentSaver, 'flush'>) {
    this.#saver = saver;
  }

  /** Writes the scheduled changes at once. `current` returns a task's new assignment, if it still has one. */
  add(tasks: readonly Task[], current: (taskId: string) => Task | undefined): void {
    if (tasks.length === 0) return;
    const released = this.#saver.flush().then(() => {
      for (const { id } of tasks) this.#unsaved.delete(id);
    });
    for (const task of tasks) {
      const isRemoved = (current(task.id)?.desiredState ?? TaskState.REMOVE) === TaskState.REMOVE;
      this.#unsaved.set(task.id, { task, isRemoved, released });
    }
  }

  /** The tasks that the disk still lists as wanted. */
  get unsaved(): StoppingTask[] {
    return [...this.#unsaved.values()];
  }

  /** Calls `action` as soon as no reboot can start the task, which is usually at once. */
  afterSave(taskId: string, action: () => void): void {
    const pending = this.#unsaved.get(taskId);
    if (pending === undefined) action();
    else void pending.released.then(action);
  }
}

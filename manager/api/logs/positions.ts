import type { LogMessage, LogPosition } from '../../../shared/gen/shoal/v1/logs.ts';

/**
 * Tracks how far each task's log was read, as a timestamp and a count, because lines of one write share a timestamp.
 */
export class Positions {
  readonly #byTask = new Map<string, LogPosition>();

  note(messages: readonly LogMessage[]): void {
    for (const { taskId, at } of messages) {
      const known = this.#byTask.get(taskId);
      if (known?.at === at) known.messages += 1;
      else this.#byTask.set(taskId, { taskId, at, messages: 1 });
    }
  }

  all(): LogPosition[] {
    return [...this.#byTask.values()].map((position) => ({ ...position }));
  }
}

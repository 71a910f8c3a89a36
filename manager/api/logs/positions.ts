import type { LogMessage, LogPosition } from '../../../shared/gen/shoal/v1/logs.ts';

/**
 * Tracks how far each task's log was read, as a timestamp and a count, because lines of one write share a timestamp.
 */
export class Positions {
  readonly #byTask = new Map<string, LogPosition>();

  note(messages: readonly LogMessage[]): void {
    for (const { taskId, at: lineAt, block } of messages) {
      const { lastAt: at = lineAt, linesAtLast = 1, hasEarlierLines = false } = block ?? {};
      const known = this.#byTask.get(taskId);
      if (known?.at === at && !hasEarlierLines) known.messages += linesAtLast;
      else this.#byTask.set(taskId, { taskId, at, messages: linesAtLast });
    }
  }

  all(): LogPosition[] {
    return [...this.#byTask.values()].map((position) => ({ ...position }));
  }
}

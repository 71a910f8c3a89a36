import type {
  LogMessage,
  LogPosition,
  LogSubscription,
} from '../../../shared/gen/shoal/v1/logs.ts';

/** Returns a subscription that is sent `delayMs` later than it was created. */
export function delayedBy(subscription: LogSubscription, delayMs: number): LogSubscription {
  if (subscription.options?.follow !== true) return subscription;
  return { ...subscription, followedMs: (subscription.followedMs ?? 0) + delayMs };
}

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

import type { TaskStatusReport } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { TaskStatusChange } from '../../../shared/gen/shoal/v1/store.ts';

const MAX_BATCH = 1024; // The same batch size as in Swarm's agents.

type Confirmation = PromiseWithResolvers<void>;
type Batch = Readonly<{
  sequence: number;
  changes: readonly TaskStatusChange[];
  confirmation: Confirmation | undefined;
}>;

/**
 * Queues task statuses for the managers and keeps only the latest one per task. One batch is in flight at a time. It is
 * retained until it is acknowledged, and otherwise resent in the next session.
 */
export class ReportQueue {
  readonly #waiting = new Map<string, TaskStatusChange>();
  #inFlight: Batch | undefined;
  /** Resolves when the next batch is acknowledged. While it is set, that batch is sent even without statuses. */
  #confirmation: Confirmation | undefined;
  #sequence = 0;

  put(change: TaskStatusChange): void {
    this.#waiting.set(change.taskId, change);
  }

  /** Resolves when a batch that is sent after this call has been acknowledged. */
  confirm(): Promise<void> {
    this.#confirmation ??= Promise.withResolvers();
    return this.#confirmation.promise;
  }

  /** Returns the next batch to send, or undefined if the queue is empty or a batch is in flight. */
  next(): TaskStatusReport | undefined {
    const confirmation = this.#confirmation;
    if (this.#inFlight !== undefined || (this.#waiting.size === 0 && !confirmation))
      return undefined;
    const changes = [...this.#waiting.values()].slice(0, MAX_BATCH);
    for (const { taskId } of changes) this.#waiting.delete(taskId);
    this.#sequence += 1;
    this.#confirmation = undefined;
    this.#inFlight = { sequence: this.#sequence, changes, confirmation };
    return { sequence: this.#sequence, changes: [...changes] };
  }

  acknowledge(sequence: number): void {
    if (this.#inFlight === undefined || sequence < this.#inFlight.sequence) return;
    this.#inFlight.confirmation?.resolve();
    this.#inFlight = undefined;
  }

  /** Requeues the unacknowledged statuses when a session starts or ends, except those that have a newer status. */
  restart(): void {
    for (const change of this.#inFlight?.changes ?? []) {
      if (!this.#waiting.has(change.taskId)) this.#waiting.set(change.taskId, change);
    }
    this.#inFlight?.confirmation?.resolve(this.confirm());
    this.#inFlight = undefined;
    this.#sequence = 0;
  }
}

import type { Clock, Timer } from '../../../shared/clock.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { partitionPolicyOf } from '../../../shared/model/service/partition.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';

/**
 * Stops tasks when this host has been out of contact with the managers for longer than their service allows, because
 * they may have been rescheduled. It uses one timer for the earliest deadline, and none if no task has this policy.
 */
export class PartitionGuard {
  readonly #clock: Clock;
  readonly #tasks: () => Iterable<Task>;
  readonly #stop: (task: Task, afterMs: number) => void;
  /** The last time at which the leader confirmed this host as alive. */
  #seenMs: number;
  #timer: Timer | undefined;

  constructor(
    clock: Clock,
    tasks: () => Iterable<Task>,
    stop: (task: Task, afterMs: number) => void,
  ) {
    this.#clock = clock;
    this.#tasks = tasks;
    this.#stop = stop;
    this.#seenMs = clock.monotonicMs();
  }

  seen(atMs: number): void {
    this.#seenMs = Math.max(this.#seenMs, atMs);
  }

  /** Stops overdue tasks and schedules the next check. Call it when tasks are added. */
  check(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    const nowMs = this.#clock.monotonicMs();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const task of this.#tasks()) {
      const policy = partitionPolicyOf(task.serviceLabels);
      if (policy.kind !== 'stop-after' || !isWanted(task.desiredState)) continue;
      const dueMs = this.#seenMs + policy.afterMs;
      if (dueMs <= nowMs) this.#stop(task, policy.afterMs);
      else nextMs = Math.min(nextMs, dueMs);
    }
    if (nextMs !== Number.POSITIVE_INFINITY) {
      this.#timer = this.#clock.after(nextMs - nowMs, () => this.check());
    }
  }

  close(): void {
    this.#timer?.cancel();
  }
}

import type { Clock, Timer } from '../../../shared/clock.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { partitionPolicyOf } from '../../../shared/model/service/partition.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';

/** Keeps the time of the last contact with the leader across restarts of shoald. The methods never throw. */
export interface ContactFile {
  /** Returns the time since the saved contact, or undefined if none was saved since the host booted. */
  loadAgeMs(): number | undefined;
  save(ageMs: number): void;
}

type GuardDeps = Readonly<{ clock: Clock; contactFile?: ContactFile }>;

/**
 * Stops tasks when this host has been out of contact with the managers for longer than their service allows, because
 * they may have been rescheduled. It uses one timer for the earliest deadline, and none if no task has this policy.
 */
export class PartitionGuard {
  readonly #clock: Clock;
  readonly #file: ContactFile | undefined;
  readonly #tasks: () => Iterable<Task>;
  readonly #stop: (task: Task, afterMs: number) => void;
  /** The last time at which the leader confirmed this host as alive. */
  #seenMs: number;
  #timer: Timer | undefined;

  constructor(
    { clock, contactFile }: GuardDeps,
    tasks: () => Iterable<Task>,
    stop: (task: Task, afterMs: number) => void,
  ) {
    this.#clock = clock;
    this.#file = contactFile;
    this.#tasks = tasks;
    this.#stop = stop;
    this.#seenMs = clock.monotonicMs();
  }

  seen(atMs: number): void {
    this.#seenMs = Math.max(this.#seenMs, atMs);
    this.#save();
  }

  /** Continues the timeouts of the tasks that an earlier process left. Call it once, before `seen`. */
  resume(): void {
    // The file is kept current only while a task has the policy.
    const ageMs = this.#timeouts().length > 0 ? this.#file?.loadAgeMs() : undefined;
    if (ageMs !== undefined) this.#seenMs = this.#clock.monotonicMs() - ageMs;
    this.check();
  }

  /** Stops overdue tasks and schedules the next check. Call it when tasks are added. */
  check(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    const nowMs = this.#clock.monotonicMs();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const { task, afterMs } of this.#timeouts()) {
      const dueMs = this.#seenMs + afterMs;
      if (dueMs <= nowMs) this.#stop(task, afterMs);
      else nextMs = Math.min(nextMs, dueMs);
    }
    if (nextMs !== Number.POSITIVE_INFINITY) {
      this.#timer = this.#clock.after(nextMs - nowMs, () => this.check());
    }
    this.#save();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #timeouts(): { task: Task; afterMs: number }[] {
    return [...this.#tasks()].flatMap((task) => {
      const policy = partitionPolicyOf(task.serviceLabels);
      const isGuarded = policy.kind === 'stop-after' && isWanted(task.desiredState);
      return isGuarded ? { task, afterMs: policy.afterMs } : [];
    });
  }

  #save(): void {
    if (this.#timer !== undefined) this.#file?.save(this.#clock.monotonicMs() - this.#seenMs);
  }
}

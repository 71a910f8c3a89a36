import { Admission } from './admission.ts';
import { TaskLimit } from './task-limit.ts';
import type { QueuePolicy, QueueReading } from './types.ts';

/** The limit of a task that starts while requests wait. It would otherwise receive all of them. */
const FIRST_LIMIT = 2;

/** Decides how many requests each task of one backend receives at once, and what happens to the others. */
export class RequestQueue {
  readonly #fixedLimit: number | undefined;
  #admission = new Admission();
  #tasks = new Map<string, TaskLimit>();
  #hasPolicy = false;

  /** Without `fixedLimit`, a task has a limit only while it has a backlog. */
  constructor(fixedLimit?: number) {
    this.#fixedLimit = fixedLimit;
  }

  /** The tasks whose backlog the next reading should have. */
  get watched(): string[] {
    if (this.#fixedLimit !== undefined) return [];
    return [...this.#tasks].filter(([, task]) => task.isWatched).map(([name]) => name);
  }

  /** Returns undefined while no task has a limit. */
  update(reading: QueueReading): QueuePolicy | undefined {
    const fixed = this.#fixedLimit;
    const isWaiting = reading.waiting > 0;
    const known = this.#tasks;
    const limits = new Map<string, number>();
    const sum = {
      sent: 0,
      responses: 0,
      abandoned: 0,
      full: 0,
      buried: 0,
      saturated: 0,
      limited: 0,
    };
    this.#tasks = new Map();
    for (const [name, each] of reading.tasks) {
      const task = known.get(name) ?? new TaskLimit(this.#hasPolicy ? FIRST_LIMIT : Infinity);
      task.update(each, reading.elapsedMs / 1000, isWaiting);
      this.#tasks.set(name, task);
      limits.set(name, fixed ?? task.limit);
      sum.sent += each.sent;
      sum.responses += each.responses;
      sum.abandoned += each.abandoned;
      sum.full += Number(fixed !== undefined || task.isFull);
      sum.buried += Number(task.isBuried);
      sum.saturated += Number(fixed === undefined ? task.isSaturated : isWaiting);
      sum.limited += Number(task.limit < Infinity);
    }
    this.#hasPolicy = fixed !== undefined || sum.limited > 0 || (isWaiting && limits.size === 0);
    // The order returns to normal when the limits end. A fixed limit never ends, so its empty queue counts instead.
    if (fixed === undefined ? sum.limited === 0 : !isWaiting) this.#admission = new Admission();
    if (!this.#hasPolicy) return undefined;
    return {
      limits,
      firstLimit: fixed ?? FIRST_LIMIT,
      ...this.#admission.update(reading, sum, sum.full > 0),
      // Tasks that work for clients that have left serve less than they can.
      isSaturated:
        2 * sum.saturated > limits.size && sum.buried === 0 && sum.abandoned <= sum.responses / 2,
    };
  }
}

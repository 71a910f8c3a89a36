import type { Decision, Group, Planner } from './plan.ts';
import type { Expected } from './preempt.ts';

/**
 * Withholds the capacity that pending tasks are waiting for from tasks of lower priority, for one round. Otherwise the
 * replacements of preempted tasks would take that capacity back before enough has been freed.
 */
export class Reservations {
  readonly #planner: Planner;
  readonly #priorityOf: (serviceId: string) => number;
  /** The waiting tasks that have been neither placed nor reserved in this round, by id. */
  readonly #waiting = new Map<string, Expected>();
  #priority = Number.POSITIVE_INFINITY;

  constructor(
    planner: Planner,
    expected: Iterable<Expected>,
    priorityOf: (serviceId: string) => number,
  ) {
    this.#planner = planner;
    this.#priorityOf = priorityOf;
    for (const one of expected) this.#waiting.set(one.task.id, one);
  }

  /** Places a group. Groups must be passed in order of descending priority. */
  place(group: Group): Decision[] {
    const priority = this.#priorityOf(group.serviceId);
    if (priority < this.#priority) {
      this.#priority = priority;
      for (const { task, nodeId } of this.#waiting.values()) {
        if (this.#priorityOf(task.serviceId) <= priority) continue;
        this.#planner.reserve(nodeId, task);
        this.#waiting.delete(task.id);
      }
    }
    const decisions = this.#planner.place(group);
    for (const { kind, task } of decisions) if (kind === 'assign') this.#waiting.delete(task.id);
    return decisions;
  }
}

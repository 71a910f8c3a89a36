import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Decision, Group, Planner } from './plan.ts';
import type { Expected } from './preempt.ts';
import { slotKeyOf } from './vacancies.ts';

/**
 * Withholds capacity for one round. The capacity that pending tasks are waiting for is withheld from tasks of lower
 * priority, because the replacements of preempted tasks would otherwise take it back before enough has been freed. The
 * capacity of a vacant slot is withheld from other services, unless their priority is higher.
 */
export class Reservations {
  readonly #planner: Planner;
  readonly #priorityOf: (serviceId: string) => number;
  /** The waiting tasks that have been neither placed nor reserved in this round, by id. */
  readonly #waiting = new Map<string, Expected>();
  /** The last tasks of the vacant slots that have been neither placed nor reserved in this round, by slot. */
  readonly #vacated = new Map<string, Task>();
  readonly #replacing = new Set<string>();
  #priority = Number.POSITIVE_INFINITY;
  #vacatedPriority = Number.POSITIVE_INFINITY;

  constructor(
    planner: Planner,
    expected: Iterable<Expected>,
    vacated: Iterable<Task>,
    priorityOf: (serviceId: string) => number,
  ) {
    this.#planner = planner;
    this.#priorityOf = priorityOf;
    for (const one of expected) this.#waiting.set(one.task.id, one);
    for (const task of vacated) {
      this.#vacated.set(slotKeyOf(task), task);
      this.#replacing.add(task.serviceId);
    }
  }

  /** Places a group. Groups must be passed in the order of `inPlacementOrder`. */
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
    if (priority < this.#vacatedPriority && !this.#replacing.has(group.serviceId)) {
      this.#vacatedPriority = priority;
      for (const [slot, task] of this.#vacated) {
        if (this.#priorityOf(task.serviceId) < priority) continue;
        this.#planner.reserve(task.nodeId, task);
        this.#vacated.delete(slot);
      }
    }
    const decisions = this.#planner.place(group);
    for (const { kind, task } of decisions) {
      if (kind !== 'assign') continue;
      this.#waiting.delete(task.id);
      if (this.#vacated.size > 0) this.#vacated.delete(slotKeyOf(task));
    }
    return decisions;
  }
}

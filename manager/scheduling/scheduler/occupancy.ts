import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isJob } from '../../../shared/model/jobs/jobs.ts';
import type { Unit } from '../../model/loop/loop.ts';
import type { Presence } from '../../model/loop/presence.ts';
import { updatePolicyOf } from '../../model/services/service-policy.ts';
import { StopBudget } from '../../safety/availability.ts';
import { requestPermit, type StopApproval } from '../../safety/stop.ts';
import { taskStopAction } from '../../store/desired-state.ts';
import type { ReadView } from '../../store/types.ts';
import type { Mirror } from './mirror.ts';
import type { Occupancy, Victim } from './preempt.ts';

/** The tasks in the store, excluding those already chosen to stop. An instance is valid for one round. */
export class StoreOccupancy implements Occupancy {
  readonly #priorities: Pick<Mirror, 'priorityOf' | 'leastPriority'>;
  readonly #store: ReadView;
  readonly #presence: Presence | undefined;
  readonly #budgets = new Map<string, StopBudget>();
  /** The number of tasks that can still stop, by service id. A task that is not ready counts too. */
  readonly #spare = new Map<string, number>();
  /** The tasks that were chosen to stop, by id. The value is undefined if the budget has refused the stop. */
  readonly #stopped = new Map<string, StopApproval | undefined>();

  constructor(
    store: ReadView,
    priorities: Pick<Mirror, 'priorityOf' | 'leastPriority'>,
    presence?: Presence,
  ) {
    this.#store = store;
    this.#presence = presence;
    this.#priorities = priorities;
  }

  priorityOf(serviceId: string): number {
    return this.#priorities.priorityOf(serviceId);
  }

  get leastPriority(): number {
    return this.#priorities.leastPriority;
  }

  /** True if more tasks may be able to stop later, without a change of the store. */
  get hasUnconfirmed(): boolean {
    return this.#budgets.values().some((budget) => budget.hasUnconfirmed);
  }

  *on(nodeId: string): Iterable<Task> {
    for (const task of this.#store.tasksOfNode(nodeId)) {
      if (!this.#stopped.has(task.id)) yield task;
    }
  }

  spareOf(serviceId: string): number {
    const known = this.#spare.get(serviceId);
    if (known !== undefined) return known;
    const service = this.#store.get('service', serviceId);
    if (service === undefined) return 0;
    const budget = new StopBudget(this.#store, service, this.#presence);
    this.#budgets.set(serviceId, budget);
    // A service that starts replacements first never accepts fewer tasks.
    const isFixed = !isJob(service.spec) && updatePolicyOf(service, false).order === 'start-first';
    const spare = isFixed ? 0 : Math.max(0, budget.spare);
    this.#spare.set(serviceId, spare);
    return spare;
  }

  stopped(task: Task): void {
    const { id, serviceId } = task;
    this.#spare.set(serviceId, this.spareOf(serviceId) - 1);
    const budget = this.#budgets.get(serviceId);
    this.#stopped.set(id, budget && requestPermit(budget, 'preemption', [task]).approval);
  }

  /** Returns the writes that stop the victims with a permit. Those of one service are atomic with the use of its budget. */
  stopUnits(victims: readonly Victim[]): Unit[] {
    return [...Map.groupBy(victims, ({ victim }) => victim.serviceId)].flatMap(([id, own]) => {
      const stops = own.flatMap(
        ({ victim, reason }) =>
          this.#stopped.get(victim.id)?.approve(taskStopAction(victim, reason)) ?? [],
      );
      const record = this.#budgets.get(id)?.record() ?? [];
      return record.length === 0 ? stops.map((stop) => [stop]) : [[...record, ...stops]];
    });
  }
}

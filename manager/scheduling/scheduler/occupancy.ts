import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isJob } from '../../../shared/model/jobs/jobs.ts';
import { taskSpecOf } from '../../../shared/model/volume/kept-mounts.ts';
import type { Unit } from '../../model/loop/loop.ts';
import type { Presence } from '../../model/loop/presence.ts';
import { budgetKeyOf } from '../../model/services/availability-group.ts';
import { updatePolicyOf } from '../../model/services/service-policy.ts';
import { hasData } from '../../model/volumes/task-data.ts';
import { StopBudget } from '../../safety/availability.ts';
import { mayUse, outstandingSteps, type Step } from '../../safety/steps.ts';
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
  /** By budget key, so that the members of an availability group share an entry. */
  readonly #budgets = new Map<string, StopBudget>();
  /** The number of tasks that can still stop, by budget key. A task that is not ready counts too. */
  readonly #spare = new Map<string, number>();
  readonly #isFixed = new Map<string, boolean>();
  /** The tasks that were chosen to stop, by id. The value is undefined if the budget has refused the stop. */
  readonly #stopped = new Map<string, StopApproval | undefined>();
  #runningSteps: readonly Step[] | undefined;
  #awaitsStep = false;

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

  /** True if more tasks may be able to stop later, without a change that starts a round. */
  get needsRecheck(): boolean {
    return this.#awaitsStep || this.#budgets.values().some((budget) => budget.hasUnconfirmed);
  }

  *on(nodeId: string): Iterable<Task> {
    for (const task of this.#store.tasksOfNode(nodeId)) {
      if (!this.#stopped.has(task.id)) yield task;
    }
  }

  budgetKeyOf(serviceId: string): string {
    const service = this.#store.get('service', serviceId);
    return service === undefined ? serviceId : budgetKeyOf(service);
  }

  spareOf(serviceId: string): number {
    const service = this.#store.get('service', serviceId);
    if (service === undefined) return 0;
    const key = budgetKeyOf(service);
    if (!this.#budgets.has(key)) {
      const budget = new StopBudget(this.#store, service, this.#presence);
      this.#budgets.set(key, budget);
      this.#spare.set(key, Math.max(0, budget.spare));
    }
    // A service that starts replacements first never accepts fewer tasks.
    if (!this.#isFixed.has(serviceId)) {
      const isFixed =
        !isJob(service.spec) && updatePolicyOf(service, false).order === 'start-first';
      this.#isFixed.set(serviceId, isFixed || this.#isUsedByStep(service));
    }
    return this.#isFixed.get(serviceId) ? 0 : (this.#spare.get(key) ?? 0);
  }

  stopped(task: Task): void {
    const key = this.budgetKeyOf(task.serviceId);
    this.#spare.set(key, this.spareOf(task.serviceId) - 1);
    const budget = this.#budgets.get(key);
    this.#stopped.set(task.id, budget && requestPermit(budget, 'preemption', [task]).approval);
  }

  /** Reports whether a running `pre_start` step, which is never repeated, may need the service's data. */
  #isUsedByStep(service: Service): boolean {
    if (!hasData(service, taskSpecOf(service))) return false;
    this.#runningSteps ??= outstandingSteps(this.#store).filter(({ isRunning }) => isRunning);
    const isUsed = this.#runningSteps.some((step) => mayUse(step.service, service));
    this.#awaitsStep ||= isUsed;
    return isUsed;
  }

  /** Returns the writes that stop the victims with a permit. Those of one budget are atomic with its use. */
  stopUnits(victims: readonly Victim[]): Unit[] {
    const byBudget = Map.groupBy(victims, ({ victim }) => this.budgetKeyOf(victim.serviceId));
    return [...byBudget].flatMap(([key, own]) => {
      const stops = own.flatMap(
        ({ victim, reason }) =>
          this.#stopped.get(victim.id)?.approve(taskStopAction(victim, reason)) ?? [],
      );
      const record = this.#budgets.get(key)?.record() ?? [];
      return record.length === 0 ? stops.map((stop) => [stop]) : [[...record, ...stops]];
    });
  }
}

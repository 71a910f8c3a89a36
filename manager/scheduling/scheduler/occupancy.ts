import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { replicaTasks } from '../../model/replica-tasks.ts';
import type { ReadView } from '../../store/types.ts';
import { spareTasks } from '../orchestrator/policy.ts';
import type { Mirror } from './mirror.ts';
import type { Occupancy } from './preempt.ts';

/** The tasks in the store, excluding those already chosen to stop. An instance is valid for one round. */
export class StoreOccupancy implements Occupancy {
  readonly #priorities: Pick<Mirror, 'priorityOf' | 'leastPriority'>;
  readonly #store: ReadView;
  readonly #spare = new Map<string, number>();
  readonly #stopped = new Set<string>();

  constructor(store: ReadView, priorities: Pick<Mirror, 'priorityOf' | 'leastPriority'>) {
    this.#store = store;
    this.#priorities = priorities;
  }

  priorityOf(serviceId: string): number {
    return this.#priorities.priorityOf(serviceId);
  }

  get leastPriority(): number {
    return this.#priorities.leastPriority;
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
    const spare = service ? spareTasks(service, replicaTasks(this.#store, serviceId)) : 0;
    this.#spare.set(serviceId, spare);
    return spare;
  }

  stopped({ id, serviceId }: Task): void {
    this.#spare.set(serviceId, this.spareOf(serviceId) - 1);
    this.#stopped.add(id);
  }
}

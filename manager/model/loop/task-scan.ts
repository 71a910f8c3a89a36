import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../../store/types.ts';

/** Number of tasks that a leader loop can load in about 10 ms. */
const SLICE_TASKS = 4_000;

/**
 * Returns the tasks of a store in slices, so that a new leader can load them over several rounds without blocking the
 * event loop. The tasks are those at the time when the scan was created. Later commits do not affect the scan.
 */
export class TaskScan {
  readonly #tasks: Task[];
  #position = 0;

  constructor(view: Pick<ReadView, 'all'>) {
    this.#tasks = [...view.all('task')];
  }

  get isDone(): boolean {
    return this.#position >= this.#tasks.length;
  }

  nextSlice(): Task[] {
    const start = this.#position;
    this.#position += SLICE_TASKS;
    return this.#tasks.slice(start, this.#position);
  }
}

import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';

/** What the leader knows about the nodes before the store shows it. */
export interface Presence {
  /** Returns false if the task's stored status can be outdated, because its node is late or has just returned. */
  isConfirmed(task: Task): boolean;
}

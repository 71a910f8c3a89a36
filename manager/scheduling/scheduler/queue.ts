import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { hasCacheVolumes } from '../../../shared/model/volume/classify.ts';
import { hasDataMounts } from '../../model/volumes/locations/slot-volumes.ts';
import { groupKey } from './plan.ts';

/** A group of pending tasks that the scheduler treats as equivalent. */
export type WaitingGroup = {
  readonly key: string;
  readonly serviceId: string;
  readonly nodeId: string | undefined;
  readonly tasks: Map<string, Task>;
  /** Monotonic time at which the scheduler last changed the status message that explains why these tasks are pending. */
  wordedAtMs: number;
};

/**
 * Holds the pending tasks in groups. A group is "fresh" if it needs a scheduling attempt. It stops being fresh when the
 * attempt fails, and becomes fresh again when a task joins it or `refresh` is called.
 */
export class Queue {
  readonly #groups = new Map<string, WaitingGroup>();
  readonly #fresh = new Set<WaitingGroup>();

  get size(): number {
    return this.#groups.size;
  }

  put(task: Task): void {
    const id = queueKey(task);
    let group = this.#groups.get(id);
    if (group === undefined) {
      group = {
        key: groupKey(task),
        serviceId: task.serviceId,
        nodeId: task.nodeId || undefined,
        tasks: new Map(),
        wordedAtMs: Number.NEGATIVE_INFINITY,
      };
      this.#groups.set(id, group);
    }
    // An update of a queued task is usually the scheduler writing why it is pending, which must not trigger a retry.
    if (!group.tasks.has(task.id)) this.#fresh.add(group);
    group.tasks.set(task.id, task);
  }

  /** Removes a task. Pass the version of the task that was given to `put`. */
  delete(task: Task): void {
    const id = queueKey(task);
    const group = this.#groups.get(id);
    if (group?.tasks.delete(task.id) && group.tasks.size === 0) {
      this.#groups.delete(id);
      this.#fresh.delete(group);
    }
  }

  /** Returns the groups that need a scheduling attempt, oldest first. */
  fresh(): WaitingGroup[] {
    return [...this.#fresh];
  }

  /** Marks a group as unschedulable until it becomes fresh again. */
  refused(group: WaitingGroup): void {
    this.#fresh.delete(group);
  }

  /** Marks all groups of pending tasks as needing another scheduling attempt. */
  refresh(): void {
    for (const group of this.#groups.values()) this.#fresh.add(group);
  }
}

/** Returns a key that is equal for tasks that the scheduler treats as equivalent. */
export function queueKey(task: Task): string {
  let key = task.nodeId === '' ? groupKey(task) : `${groupKey(task)}/${task.nodeId}`;
  // Tasks that wait for different cluster volumes are not equivalent.
  if (task.volumes !== undefined)
    key += `/${task.volumes.previous.map(({ volumeId }) => volumeId)}`;
  // Each slot has its own bindings.
  if (hasDataMounts(task.spec) && !hasCacheVolumes(task.serviceLabels)) key += `/slot ${task.slot}`;
  if (task.jobIteration === undefined) return key;
  // Updating a scheduled job keeps its spec version, so tasks of one run can differ in the fields that the filters
  // read.
  const { resources, placement, networks, logDriver, container } = task.spec ?? {};
  const needs = [resources, placement, networks, logDriver?.name, container?.mounts, task.ports];
  return `${key}/${JSON.stringify(needs)}`;
}

// Keeps a task from starting while a task that it replaces still writes to the same data. The managers normally order the
// two, but they cannot while the node is down, and they stop waiting for a task that is slow to exit.
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isDataPath } from '../../../shared/model/volume/bind-paths.ts';

/** A task whose stop was requested, and whose process may still be running. */
export type StoppingTask = Readonly<{ task: Task; isRemoved: boolean; exited: Promise<void> }>;

/**
 * Returns the stopping tasks whose data `task` takes over. These are the earlier tasks of its slot, and the removed
 * tasks of other services. Other replicas and services share the data on purpose.
 */
export function formerWriters(task: Task, stopping: readonly StoppingTask[]): StoppingTask[] {
  const sources = writtenSources(task);
  return stopping.filter(({ task: other, isRemoved }) => {
    const isReplaced =
      other.serviceName === task.serviceName ? other.slot === task.slot : isRemoved;
    return isReplaced && writtenSources(other).some((source) => sources.includes(source));
  });
}

export function writtenSources({ spec }: Task): string[] {
  return (spec?.container?.mounts ?? [])
    .filter(
      ({ type, source, readOnly }) =>
        !readOnly && source !== '' && (type !== 'bind' || isDataPath(source)),
    )
    .map(({ source }) => source);
}

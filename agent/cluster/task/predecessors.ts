// Keeps a task from using data or a port that a stopping task still has. The managers normally order the two tasks. They
// cannot while the node is down, and they learn of an exit before its ports are released.
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { portKey } from '../../../shared/model/network/port-key.ts';
import { writtenMounts } from '../../../shared/model/volume/incomplete-data.ts';

/** A task that is being stopped or has just exited. `released` resolves when it has exited and its networks are detached. */
export type StoppingTask = Readonly<{ task: Task; isRemoved: boolean; released: Promise<void> }>;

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

/** Returns the stopping tasks that publish one of the host-mode ports of `task`. */
export function formerListeners(task: Task, stopping: readonly StoppingTask[]): StoppingTask[] {
  const ports = fixedHostPorts(task);
  return stopping.filter((other) =>
    fixedHostPorts(other.task).some((port) => ports.includes(port)),
  );
}

export function writtenSources({ spec }: Task): string[] {
  return writtenMounts(spec?.container?.mounts).map(({ source }) => source);
}

export function fixedHostPorts({ ports }: Task): string[] {
  return ports
    .filter(({ publishMode, publishedPort }) => publishMode === 'host' && publishedPort !== 0)
    .map(portKey);
}

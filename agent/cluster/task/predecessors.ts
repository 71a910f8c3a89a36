// Keeps a task from using data, a port or an address that a stopping task still has. The managers normally order the two tasks. They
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

/** Returns the stopping tasks that have a host-mode port of `task`, or the address that it may need on a node-local network. */
export function formerListeners(task: Task, stopping: readonly StoppingTask[]): StoppingTask[] {
  const claims = hostClaims(task);
  return stopping.filter((other) => hostClaims(other.task).some((one) => claims.includes(one)));
}

export function writtenSources({ spec }: Task): string[] {
  return writtenMounts(spec?.container?.mounts).map(({ source }) => source);
}

/** Returns the keys of a task's fixed host ports, and of its slot's address on each node-local network. */
export function hostClaims({ ports, networks, serviceName, slot }: Task): string[] {
  return [
    ...ports
      .filter(({ publishMode, publishedPort }) => publishMode === 'host' && publishedPort !== 0)
      .map(portKey),
    ...networks
      .filter(({ addresses }) => addresses.length === 0)
      .map(({ networkId }) => `${networkId} ${serviceName}.${slot}`),
  ];
}

// The account of one node's memory. All of it is an estimate, which ranks and warns.

import { MIB } from '../../../shared/docker/units.ts';
import type { Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { memoryBytesOf } from '../../../shared/model/node/size.ts';
import { type Filter, type NodeInfo, unmet } from './filter.ts';
import { expectedSizeOf, type Sizes } from './sizes.ts';

/** Returns the memory that a node has for tasks, or 0 if the node has not reported its size. */
export function capacityOf({ description }: Node): number {
  const total = memoryBytesOf(description);
  return Math.max(0, total - (description?.memory?.setAsideBytes ?? 0));
}

/** Returns the expected use, with `addedBytes` more, as a fraction of the capacity. It can exceed 1. */
export function fullnessOf({ node, usage }: NodeInfo, addedBytes = 0): number {
  const expected = usage.expectedMemoryBytes + addedBytes;
  return expected === 0 ? 0 : expected / Math.max(MIB, capacityOf(node));
}

/** Returns the fullness in tenths, for ranking. Finer steps would let noise override the counts. */
export function fullnessStepOf(seen: NodeInfo): number {
  return Math.floor(10 * fullnessOf(seen));
}

/** A new task's expected size, including the peak of its start. `usedBytes` is its learned use, and is set only if its reservation covers that. */
export type TaskNeed = Readonly<{ bytes: number; usedBytes?: number | undefined }>;

export function needOf(task: Task, sizes: Sizes): TaskNeed {
  const bytes = expectedSizeOf(task, sizes, true);
  const learned = sizes.learnedOf(task.serviceId) + sizes.startupOf(task.serviceId);
  const isReserved = bytes > 0 && bytes === task.spec?.resources?.reservations?.memoryBytes;
  return { bytes, usedBytes: isReserved ? Math.min(bytes, learned) : undefined };
}

/** Reports whether a further task is expected to fit. A node that is low on memory has no room. */
export function hasRoom(seen: NodeInfo, bytes: number, usedBytes?: number): boolean {
  const { node, usage } = seen;
  if (node.description?.memory?.isLow) return false;
  if (bytes === 0 || usage.expectedMemoryBytes + bytes <= capacityOf(node)) return true;
  return usedBytes !== undefined && fitsByUse(seen, bytes, usedBytes);
}

/** Reports whether a node is low on memory, or its tasks are expected to need more than it has. */
export function isOverfull(seen: NodeInfo): boolean {
  const capacity = capacityOf(seen.node);
  const isExceeded = capacity > 0 && seen.usage.expectedMemoryBytes > capacity;
  return !hasRoom(seen, 0) || (isExceeded && !fitsByUse(seen, 0, 0));
}

/** Reservations can fill a node's whole memory, as long as the learned use leaves the part that is set aside. */
function fitsByUse({ node, usage }: NodeInfo, bytes: number, usedBytes: number): boolean {
  const { expectedMemoryBytes, tasksOfService, sizes } = usage;
  if (expectedMemoryBytes + bytes > memoryBytesOf(node.description)) return false;
  let used = usedBytes;
  for (const id of tasksOfService.keys())
    used += (tasksOfService.get(id) ?? 0) * sizes.learnedOf(id);
  return used <= capacityOf(node);
}

export function roomFilter(task: Task): Filter {
  const sizeFor = ({ usage }: NodeInfo) => expectedSizeOf(task, usage.sizes, true);
  return {
    key: `room ${task.serviceId}`,
    isStatic: false,
    // The result changes with the learned size, also on nodes that have no task of the service.
    isVolatile: true,
    changes: true,
    passes(seen) {
      const { bytes, usedBytes } = needOf(task, seen.usage.sizes);
      return hasRoom(seen, bytes, usedBytes);
    },
    explain: unmet('resources'),
    detail: (seen) => ({ code: 'insufficient-memory', mebibytes: Math.ceil(sizeFor(seen) / MIB) }),
  };
}

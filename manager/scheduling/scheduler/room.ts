// The account of one node's memory. All of it is an estimate, which ranks and warns.

import { MIB } from '../../../shared/docker/units.ts';
import type { Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { memoryBytesOf } from '../../../shared/model/node/size.ts';
import { type Filter, type NodeInfo, unmet } from './filter.ts';
import { expectedSizeOf } from './sizes.ts';

/** Returns the memory that a node has for tasks, or 0 if the node has not reported its size. */
export function capacityOf({ description }: Node): number {
  const total = memoryBytesOf(description);
  return Math.max(0, total - (description?.memory?.setAsideBytes ?? 0));
}

/** Returns the expected use as a fraction of the capacity. It can exceed 1. */
export function fullnessOf({ node, usage }: NodeInfo): number {
  const expected = usage.expectedMemoryBytes;
  return expected === 0 ? 0 : expected / Math.max(MIB, capacityOf(node));
}

/** Returns the fullness in tenths, for ranking. Finer steps would let noise override the counts. */
export function fullnessStepOf(seen: NodeInfo): number {
  return Math.floor(10 * fullnessOf(seen));
}

/** Reports whether a further task of `bytes` is expected to fit. A node that is low on memory has no room. */
export function hasRoom({ node, usage }: NodeInfo, bytes: number): boolean {
  if (node.description?.memory?.isLow) return false;
  return bytes === 0 || usage.expectedMemoryBytes + bytes <= capacityOf(node);
}

/** Reports whether a node is low on memory, or its tasks are expected to need more than it has. */
export function isOverfull({ node, usage }: NodeInfo): boolean {
  const capacity = capacityOf(node);
  return !hasRoom({ node, usage }, 0) || (capacity > 0 && usage.expectedMemoryBytes > capacity);
}

export function roomFilter(task: Task): Filter {
  const sizeFor = ({ usage }: NodeInfo) => expectedSizeOf(task, usage.sizes);
  return {
    key: `room ${task.serviceId}`,
    isStatic: false,
    // The result changes with the learned size, also on nodes that have no task of the service.
    isVolatile: true,
    changes: true,
    passes: (seen) => hasRoom(seen, sizeFor(seen)),
    explain: unmet('resources'),
    detail: (seen) => ({ code: 'insufficient-memory', mebibytes: Math.ceil(sizeFor(seen) / MIB) }),
  };
}

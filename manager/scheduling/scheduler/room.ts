// The account of one node's memory. All of it is an estimate, which ranks and warns.

import { MIB } from '../../../shared/docker/units.ts';
import type { Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { memoryBytesOf } from '../../../shared/model/node/size.ts';
import { hasRunFor, SETTLING_MS } from '../../../shared/model/service/settling.ts';
import { other } from '../../../shared/reasons/codes.ts';
import { isActive } from '../../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../../store/types.ts';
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

/** By node, the number of a service's tasks that have finished their start. */
export type SettledTasks = ReadonlyMap<string, number>;

/** The memory that a new task needs. */
export type TaskNeed = Readonly<{
  /** The expected size, including the peak of the start. */
  bytes: number;
  /** The learned use. It is set only if the task's reservation covers that use. */
  usedBytes?: number | undefined;
  /** Set if the service's other tasks count with `surplusBytes` more while they start. */
  startup?:
    | Readonly<{ serviceId: string; surplusBytes: number; settled: SettledTasks }>
    | undefined;
}>;

/** A size that grows after the start reaches the account within this time. */
const REPORT_DELAY_MS = 15_000;

/** Returns undefined if the service's tasks have no peak during their start. */
export function settledTasksOf(
  view: Pick<ReadView, 'tasksOfService'>,
  sizes: Sizes,
  serviceId: string,
  nowMs: number,
): SettledTasks | undefined {
  if (sizes.startupOf(serviceId) === 0) return undefined;
  const settled = new Map<string, number>();
  for (const task of view.tasksOfService(serviceId)) {
    if (isActive(task) && hasRunFor(task, SETTLING_MS + REPORT_DELAY_MS, nowMs))
      settled.set(task.nodeId, (settled.get(task.nodeId) ?? 0) + 1);
  }
  return settled;
}

/** Without `settled`, the service's other tasks count with their use after the start. */
export function needOf(task: Task, sizes: Sizes, settled?: SettledTasks): TaskNeed {
  const { serviceId } = task;
  const bytes = expectedSizeOf(task, sizes, true);
  const learned = sizes.learnedOf(serviceId) + sizes.startupOf(serviceId);
  const isReserved = bytes > 0 && bytes === task.spec?.resources?.reservations?.memoryBytes;
  return {
    bytes,
    usedBytes: isReserved ? Math.min(bytes, learned) : undefined,
    startup: settled && { serviceId, surplusBytes: bytes - expectedSizeOf(task, sizes), settled },
  };
}

/** Reports whether a further task is expected to fit. A node that is low on memory has no room. */
export function hasRoom(seen: NodeInfo, need: TaskNeed): boolean {
  return !seen.node.description?.memory?.isLow && (need.bytes === 0 || fits(seen, need));
}

/** Reports whether a node is low on memory, or its tasks are expected to need more than it has. */
export function isOverfull(seen: NodeInfo): boolean {
  if (seen.node.description?.memory?.isLow) return true;
  return capacityOf(seen.node) > 0 && !fits(seen, { bytes: 0, usedBytes: 0 });
}

/** The only formula for whether the expected use of a node, with a further task, fits into its memory. */
function fits({ node, usage }: NodeInfo, { bytes, usedBytes, startup }: TaskNeed): boolean {
  const { tasksOfService, sizes } = usage;
  let expected = usage.expectedMemoryBytes + bytes;
  if (startup !== undefined) {
    const { serviceId, surplusBytes, settled } = startup;
    const starting = (tasksOfService.get(serviceId) ?? 0) - (settled.get(node.id) ?? 0);
    expected += Math.max(0, starting) * surplusBytes;
  }
  if (expected <= capacityOf(node)) return true;
  // Reservations can fill a node's whole memory, as long as the learned use leaves the part that is set aside.
  if (usedBytes === undefined || expected > memoryBytesOf(node.description)) return false;
  let used = usedBytes;
  for (const id of tasksOfService.keys())
    used += (tasksOfService.get(id) ?? 0) * sizes.learnedOf(id);
  return used <= capacityOf(node);
}

export function roomFilter(task: Task, settled?: SettledTasks): Filter {
  return {
    key: `room ${task.serviceId}`,
    isStatic: false,
    // The result changes with the learned size, also on nodes that have no task of the service.
    isVolatile: true,
    changes: true,
    passes: (seen) => hasRoom(seen, needOf(task, seen.usage.sizes, settled)),
    explain: unmet('resources'),
    detail(seen) {
      const need = needOf(task, seen.usage.sizes);
      return hasRoom(seen, need)
        ? other('the tasks that are starting need the free memory')
        : { code: 'insufficient-memory', mebibytes: Math.ceil(need.bytes / MIB) };
    },
  };
}

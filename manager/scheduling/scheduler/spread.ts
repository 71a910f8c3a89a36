import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { memoryBytesOf, nanoCpusOf } from '../../../shared/model/node/size.ts';
import {
  MAX_SPREAD_LEVELS,
  parseSpreadSubject,
  type Subject,
} from '../../../shared/model/service/constraint.ts';
import type { PlacementRules } from '../../model/services/placement-labels.ts';
import { fullnessStepOf, hasRoom, type TaskNeed } from './room.ts';
import type { NodeUsage } from './usage.ts';

/** A node is ranked last for a service version whose tasks have recently failed on it this many times. */
export const FAILURES_TO_AVOID = 5; // Same as Swarm.

/** A node that passed the filters for a group, with the values that determine its rank. */
export type Candidate = {
  readonly node: Node;
  /** True if the service's tasks have recently failed on the node, which makes it a last resort. */
  readonly failing: boolean;
  readonly need: Need | undefined;
  /** True if the node's expected free memory is less than the task needs. */
  lacksRoom: boolean;
  /** True if the autoscaler has added the task, and the node's CPUs are saturated. */
  readonly lacksCpu: boolean;
  readonly locality: Locality | undefined;
  tasksOfService: number;
  /** The expected use of the node's memory, in tenths. */
  fullness: number;
  tasks: number;
  freeMemoryBytes: number;
  freeNanoCpus: number;
};

/** The expected size of a group's task. If `isFirst` is set, room and idle CPU matter more than the spread of the service. */
export type Need = TaskNeed & Readonly<{ isFirst: boolean }>;

/** Describes a node for a group with `imageNodeIds`. The ranking does not count `uncountedTasks` among the node's tasks. */
export type Locality = Readonly<{ hasImage: boolean; uncountedTasks: number }>;

export function rankOf(
  node: Node,
  usage: NodeUsage,
  tasksOfService: number,
  failing: boolean,
  need?: Need,
  locality?: Locality,
): Candidate {
  return {
    node,
    failing,
    need,
    lacksRoom: need !== undefined && !hasRoom({ node, usage }, need),
    lacksCpu: need?.isFirst === true && node.description?.isCpuSaturated === true,
    locality,
    tasksOfService,
    fullness: fullnessStepOf({ node, usage }),
    tasks: usage.tasks - (locality?.uncountedTasks ?? 0),
    freeMemoryBytes: memoryBytesOf(node.description) - usage.reservedMemoryBytes,
    freeNanoCpus: nanoCpusOf(node.description) - usage.reservedNanoCpus,
  };
}

/** Updates a candidate after the usage of its node has changed. Returns whether its rank has changed. */
export function rerank(candidate: Candidate, usage: NodeUsage, tasksOfService: number): boolean {
  const { node, failing, need, locality } = candidate;
  const rank = rankOf(node, usage, tasksOfService, failing, need, locality);
  const isChanged =
    rank.lacksRoom !== candidate.lacksRoom ||
    rank.tasksOfService !== candidate.tasksOfService ||
    rank.fullness !== candidate.fullness ||
    rank.tasks !== candidate.tasks ||
    rank.freeMemoryBytes !== candidate.freeMemoryBytes ||
    rank.freeNanoCpus !== candidate.freeNanoCpus;
  candidate.lacksRoom = rank.lacksRoom;
  candidate.tasksOfService = rank.tasksOfService;
  candidate.fullness = rank.fullness;
  candidate.tasks = rank.tasks;
  candidate.freeMemoryBytes = rank.freeMemoryBytes;
  candidate.freeNanoCpus = rank.freeNanoCpus;
  return isChanged;
}

export const TIE = 'lower node ID';
export const LESS_FULL = 'less of its memory is expected to be in use';

/** Reasons for preferring one node over another, in the order of the numbers that `Compare` returns. */
const PREFERENCES = [
  'no recent task failures of the service',
  'fewer tasks of the service',
  'fewer tasks',
  'more free memory',
  'more free CPU',
  TIE,
  'already runs tasks',
  'less free memory',
  'less free CPU',
  'more tasks',
  'has room for the expected memory use',
  LESS_FULL,
  'has idle CPU',
  'already has the image',
] as const;

/**
 * A total order of nodes. The result is negative if `a` comes first. Its absolute value is the 1-based index of the
 * deciding entry in `PREFERENCES`.
 */
type Compare = (a: Candidate, b: Candidate) => number;

/**
 * Prefers the node with fewer tasks of this service, then one with room, then the least full, then fewer tasks in total,
 * then one that has the image.
 */
function spread(a: Candidate, b: Candidate): number {
  if (a.failing !== b.failing) return b.failing ? -1 : 1;
  const byRoom = a.lacksRoom === b.lacksRoom ? 0 : b.lacksRoom ? -11 : 11;
  if (byRoom !== 0 && (a.need ?? b.need)?.isFirst) return byRoom;
  if (a.lacksCpu !== b.lacksCpu) return b.lacksCpu ? -13 : 13;
  if (a.tasksOfService !== b.tasksOfService) return a.tasksOfService < b.tasksOfService ? -2 : 2;
  if (byRoom !== 0) return byRoom;
  if (a.fullness !== b.fullness) return a.fullness < b.fullness ? -12 : 12;
  if (a.tasks !== b.tasks) return a.tasks < b.tasks ? -3 : 3;
  if (a.locality?.hasImage !== b.locality?.hasImage) return a.locality?.hasImage ? -14 : 14;
  if (a.freeMemoryBytes !== b.freeMemoryBytes) {
    return a.freeMemoryBytes > b.freeMemoryBytes ? -4 : 4;
  }
  if (a.freeNanoCpus !== b.freeNanoCpus) return a.freeNanoCpus > b.freeNanoCpus ? -5 : 5;
  return a.node.id < b.node.id ? -6 : 6;
}

/** Prefers nodes that are already in use, fullest first. A node therefore stays first until it has no room. */
function pack(a: Candidate, b: Candidate): number {
  if (a.failing !== b.failing) return b.failing ? -1 : 1;
  if (a.lacksRoom !== b.lacksRoom) return b.lacksRoom ? -11 : 11;
  if (a.lacksCpu !== b.lacksCpu) return b.lacksCpu ? -13 : 13;
  if (a.tasks > 0 !== b.tasks > 0) return a.tasks > 0 ? -7 : 7;
  if (a.freeMemoryBytes !== b.freeMemoryBytes) {
    return a.freeMemoryBytes < b.freeMemoryBytes ? -8 : 8;
  }
  if (a.freeNanoCpus !== b.freeNanoCpus) return a.freeNanoCpus < b.freeNanoCpus ? -9 : 9;
  if (a.tasks !== b.tasks) return a.tasks > b.tasks ? -10 : 10;
  return a.node.id < b.node.id ? -6 : 6;
}

/** Reports whether `a` comes first. Each order has a constant function, because this is the heap's hot path. */
export type Before = (a: Candidate, b: Candidate) => boolean;
export const BEFORE: Readonly<Record<Order, Before>> = {
  spread: (a, b) => spread(a, b) < 0,
  pack: (a, b) => pack(a, b) < 0,
};

export type Order = PlacementRules['order'];
const COMPARE: Readonly<Record<Order, Compare>> = { spread, pack };

/** Returns the reason why `a` is preferred over `b`, or undefined if `b` ranks first. */
export function preference(
  a: Candidate,
  b: Candidate,
  order: Order = 'spread',
): string | undefined {
  return PREFERENCES[-COMPARE[order](a, b) - 1];
}

/**
 * Parses the spread descriptors, ignoring invalid ones as Swarm does. Truncates the list, because a stored spec
 * can exceed the limit.
 */
export function spreadSubjects(descriptors: readonly string[]): Subject[] {
  return descriptors
    .flatMap((descriptor) => parseSpreadSubject(descriptor) ?? [])
    .slice(0, MAX_SPREAD_LEVELS);
}

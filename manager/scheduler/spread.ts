import type { Node } from '../../shared/gen/shoal/v1/objects.ts';
import {
  MAX_SPREAD_LEVELS,
  parseSpreadSubject,
  type Subject,
  subjectValue,
} from '../../shared/model/service/constraint.ts';
import type { PlacementRules } from '../model/placement-labels.ts';
import { Heap } from './heap.ts';

/** A node that passed the filters for a group, with the values that determine its rank. */
export type Candidate = {
  readonly node: Node;
  /** True if the service's tasks have recently failed on the node, which makes it a last resort. */
  readonly failing: boolean;
  tasksOfService: number;
  tasks: number;
  freeMemoryBytes: number;
  freeNanoCpus: number;
};

/** Reasons for preferring one node over another, in the order of the numbers that `Compare` returns. */
const PREFERENCES = [
  'no recent task failures of the service',
  'fewer tasks of the service',
  'fewer tasks',
  'more free memory',
  'more free CPU',
  'lower node ID',
  'already runs tasks',
  'less free memory',
  'less free CPU',
  'more tasks',
] as const;

/**
 * A total order of nodes. The result is negative if `a` comes first. Its absolute value is the 1-based index of the
 * deciding entry in `PREFERENCES`.
 */
type Compare = (a: Candidate, b: Candidate) => number;

/** Prefers the node with fewer tasks of this service, then fewer tasks in total, then more free resources. */
function spread(a: Candidate, b: Candidate): number {
  if (a.failing !== b.failing) return b.failing ? -1 : 1;
  if (a.tasksOfService !== b.tasksOfService) return a.tasksOfService < b.tasksOfService ? -2 : 2;
  if (a.tasks !== b.tasks) return a.tasks < b.tasks ? -3 : 3;
  if (a.freeMemoryBytes !== b.freeMemoryBytes) {
    return a.freeMemoryBytes > b.freeMemoryBytes ? -4 : 4;
  }
  if (a.freeNanoCpus !== b.freeNanoCpus) return a.freeNanoCpus > b.freeNanoCpus ? -5 : 5;
  return a.node.id < b.node.id ? -6 : 6;
}

/** Prefers nodes that are already in use, fullest first. A node therefore stays first after it receives a task. */
function pack(a: Candidate, b: Candidate): number {
  if (a.failing !== b.failing) return b.failing ? -1 : 1;
  if (a.tasks > 0 !== b.tasks > 0) return a.tasks > 0 ? -7 : 7;
  if (a.freeMemoryBytes !== b.freeMemoryBytes) {
    return a.freeMemoryBytes < b.freeMemoryBytes ? -8 : 8;
  }
  if (a.freeNanoCpus !== b.freeNanoCpus) return a.freeNanoCpus < b.freeNanoCpus ? -9 : 9;
  if (a.tasks !== b.tasks) return a.tasks > b.tasks ? -10 : 10;
  return a.node.id < b.node.id ? -6 : 6;
}

/** Reports whether `a` comes first. Each order has a constant function, because this is the heap's hot path. */
type Before = (a: Candidate, b: Candidate) => boolean;
const BEFORE: Readonly<Record<Order, Before>> = {
  spread: (a, b) => spread(a, b) < 0,
  pack: (a, b) => pack(a, b) < 0,
};

type Order = PlacementRules['order'];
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
 * A subtree of the placement preferences. A leaf holds nodes with equal labels, and a fork has one branch per label
 * value.
 */
export interface Branch {
  /** Number of the service's tasks in this subtree, including those on nodes that are full. */
  tasks: number;
  /** Returns the node that would receive the next task, or undefined if all nodes are full. */
  best(): Candidate | undefined;
  /** Calls `take` to place a task on the best node. `take` returns whether the node can accept another task. */
  place(take: (candidate: Candidate) => boolean): void;
  /** Removes the best node, because it cannot accept more tasks. */
  drop(): void;
}

/**
 * Parses the spread descriptors, ignoring invalid ones as Swarm does. Truncates the list, because earlier versions
 * stored specs without a limit.
 */
export function spreadSubjects(descriptors: readonly string[]): Subject[] {
  return descriptors
    .flatMap((descriptor) => parseSpreadSubject(descriptor) ?? [])
    .slice(0, MAX_SPREAD_LEVELS);
}

/**
 * Builds a tree that spreads tasks over the values of the first label, then within each value over the second label,
 * and so on. `others` supplies the task counts of nodes that are not candidates. A node without the label belongs to
 * the branch for the empty value. Each placement descends once and removes full branches, so it always terminates.
 */
export function buildTree(
  candidates: readonly Candidate[],
  others: readonly Readonly<{ node: Node; tasksOfService: number }>[],
  subjects: readonly Subject[],
  order: Order = 'spread',
): Branch {
  const [subject, ...rest] = subjects;
  const before = BEFORE[order];
  if (subject === undefined) {
    const tasks = sum(candidates) + sum(others);
    return new Leaf([...candidates], tasks, before);
  }
  const values = new Map<string, [Candidate[], { node: Node; tasksOfService: number }[]]>();
  const at = (node: Node) => {
    const value = subjectValue(subject, node);
    const entry = values.get(value) ?? [[], []];
    values.set(value, entry);
    return entry;
  };
  for (const candidate of candidates) at(candidate.node)[0].push(candidate);
  for (const other of others) at(other.node)[1].push(other);
  const branches = [...values.values()].map(([members, rest2]) =>
    buildTree(members, rest2, rest, order),
  );
  return new Fork(branches, before);
}

function sum(list: readonly Readonly<{ tasksOfService: number }>[]): number {
  return list.reduce((total, { tasksOfService }) => total + tasksOfService, 0);
}

class Leaf implements Branch {
  tasks: number;
  readonly #heap: Heap<Candidate>;

  constructor(candidates: Candidate[], tasks: number, before: Before) {
    this.#heap = new Heap(candidates, before);
    this.tasks = tasks;
  }

  best(): Candidate | undefined {
    return this.#heap.peek();
  }

  place(take: (candidate: Candidate) => boolean): void {
    const candidate = this.#heap.peek();
    if (candidate === undefined) return;
    this.tasks += 1;
    if (take(candidate)) this.#heap.topChanged();
    else this.#heap.pop();
  }

  drop(): void {
    this.#heap.pop();
  }
}

class Fork implements Branch {
  tasks: number;
  readonly #heap: Heap<Branch>;

  constructor(branches: Branch[], before: Before) {
    this.tasks = branches.reduce((total, branch) => total + branch.tasks, 0);
    const withCapacity = branches.filter((branch) => branch.best() !== undefined);
    this.#heap = new Heap(withCapacity, (a, b) => levels(a, b, before));
  }

  best(): Candidate | undefined {
    return this.#heap.peek()?.best();
  }

  place(take: (candidate: Candidate) => boolean): void {
    const branch = this.#heap.peek();
    if (branch === undefined) return;
    this.tasks += 1;
    branch.place(take);
    this.#settle(branch);
  }

  drop(): void {
    const branch = this.#heap.peek();
    branch?.drop();
    if (branch !== undefined) this.#settle(branch);
  }

  #settle(branch: Branch): void {
    if (branch.best() === undefined) this.#heap.pop();
    else this.#heap.topChanged();
  }
}

/** Prefers the branch with fewer tasks of the service. The better node breaks a tie. */
function levels(a: Branch, b: Branch, before: Before): boolean {
  const [bestA, bestB] = [a.best(), b.best()];
  if (bestA === undefined || bestB === undefined) return bestA !== undefined;
  // A branch in which every node has recently failed the service's tasks is also a last resort.
  if (bestA.failing !== bestB.failing) return bestB.failing;
  return a.tasks === b.tasks ? before(bestA, bestB) : a.tasks < b.tasks;
}

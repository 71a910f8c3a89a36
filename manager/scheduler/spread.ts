import type { Node } from '../../shared/gen/shoal/v1/objects.ts';
import {
  MAX_SPREAD_LEVELS,
  parseSpreadSubject,
  type Subject,
  subjectValue,
} from '../../shared/model/constraint.ts';
import type { PlacementRules } from '../../shared/model/placement-labels.ts';
import { Heap } from './heap.ts';

/** A node that may take a task of the group, with all that its rank depends on. */
export type Candidate = {
  readonly node: Node;
  /** It failed tasks of this service lately: last resort. */
  readonly failing: boolean;
  tasksOfService: number;
  tasks: number;
  freeMemoryBytes: number;
  freeNanoCpus: number;
};

/** Why one node is chosen before another. */
const PREFERENCES = [
  'it did not fail tasks of the service lately',
  'fewer tasks of the service',
  'fewer tasks',
  'more free memory',
  'more free CPU',
  'the smaller id',
  'it has tasks already',
  'less free memory',
  'less free CPU',
  'more tasks',
] as const;

/**
 * Puts nodes in a total order. Returns the number of the preference that decides, from 1, and below 0 when `a` comes
 * first.
 */
type Compare = (a: Candidate, b: Candidate) => number;

/** Even spread: fewer of this service, then fewer in all, then more room. */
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

/** No new node while those in use have room; of these the one that is fullest. A task makes its node come first still. */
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

/** Whether `a` comes first. A constant for each order: heaps call it most of the time. */
type Before = (a: Candidate, b: Candidate) => boolean;
const BEFORE: Readonly<Record<Order, Before>> = {
  spread: (a, b) => spread(a, b) < 0,
  pack: (a, b) => pack(a, b) < 0,
};

type Order = PlacementRules['order'];
const COMPARE: Readonly<Record<Order, Compare>> = { spread, pack };

/** Why `a` is chosen and not `b`; undefined where `b` ranks before it. */
export function preference(
  a: Candidate,
  b: Candidate,
  order: Order = 'spread',
): string | undefined {
  return PREFERENCES[-COMPARE[order](a, b) - 1];
}

/** Nodes of equal labels, or branches of one label's values. */
export interface Branch {
  /** Tasks of the service below, also on nodes that can take no more. */
  tasks: number;
  /** The node that would take the next task; undefined: none has room. */
  best(): Candidate | undefined;
  /** Lets `take` place a task on the best node; what it answers says whether the node has room left. */
  place(take: (candidate: Candidate) => boolean): void;
  /** Takes the best node off: it has no room any more. */
  drop(): void;
}

/** Descriptors that spread over something; others are ignored, as Swarm does. Earlier versions stored specs without a limit on their number. */
export function spreadSubjects(descriptors: readonly string[]): Subject[] {
  return descriptors
    .flatMap((descriptor) => parseSpreadSubject(descriptor) ?? [])
    .slice(0, MAX_SPREAD_LEVELS);
}

/**
 * Levels tasks over the values of the first label, within each over those of the second, and so on.
 * `count` counts the tasks of nodes that are no candidates. A node without the label belongs to the
 * branch of the empty value. Each placement goes down once and takes a branch without room off its
 * level, so placing ends however the labels lie.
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
  const branches = [...values.values()].map(([mine, rest2]) => buildTree(mine, rest2, rest, order));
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
    const withRoom = branches.filter((branch) => branch.best() !== undefined);
    this.#heap = new Heap(withRoom, (a, b) => levels(a, b, before));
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

/** The branch with fewer tasks of the service; of equal ones that with the better node. */
function levels(a: Branch, b: Branch, before: Before): boolean {
  const [bestA, bestB] = [a.best(), b.best()];
  if (bestA === undefined || bestB === undefined) return bestA !== undefined;
  // A branch whose every node fails this service's tasks is a last resort, too.
  if (bestA.failing !== bestB.failing) return bestB.failing;
  return a.tasks === b.tasks ? before(bestA, bestB) : a.tasks < b.tasks;
}

import type { CandidateIndex, Domain, IndexEntry } from './candidate-index.ts';
import { Heap } from './heap.ts';
import type { NodeRow } from './node-table.ts';
import type { Before, Candidate } from './spread.ts';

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

/** Returns the node's rank for a group, or undefined if the node fails one of the group's remaining filters. */
type Evaluate = (row: NodeRow) => Candidate | undefined;

/**
 * Builds a tree that spreads the tasks of one group over the values of the first label, then within each value over the
 * second label, and so on. `tasksIn` has the number of the service's tasks in each domain. Each placement descends once
 * and removes full branches, so it always terminates. The index must not be updated while the tree is in use.
 */
export function buildTree(
  { root, before }: CandidateIndex,
  tasksIn: ReadonlyMap<Domain, number>,
  evaluate: Evaluate,
): Branch {
  const build = (domain: Domain): Branch => {
    const tasks = tasksIn.get(domain) ?? 0;
    return domain.children.size === 0
      ? new Leaf(domain.entries, tasks, before, evaluate)
      : new Fork([...domain.children.values()].map(build), tasks, before);
  };
  return build(root);
}

/**
 * Finds the best nodes of a domain without evaluating the others. A node's rank for a group is never better than its
 * rank in the index. So while a node keeps its rank from the index, none of the nodes below it in the index's heap can
 * be the best, and those nodes are not visited. A `locality` can improve a rank, so such a group visits all nodes.
 */
class Leaf implements Branch {
  tasks: number;
  readonly #entries: Heap<IndexEntry>;
  readonly #evaluate: Evaluate;
  readonly #visited: Heap<Candidate>;
  /** The index positions of the visited nodes whose children have not been visited. */
  readonly #frontier = new Map<Candidate, number>();

  constructor(entries: Heap<IndexEntry>, tasks: number, before: Before, evaluate: Evaluate) {
    this.tasks = tasks;
    this.#entries = entries;
    this.#evaluate = evaluate;
    this.#visited = new Heap([], before);
    this.#visit(0);
  }

  best(): Candidate | undefined {
    return this.#visited.peek();
  }

  place(take: (candidate: Candidate) => boolean): void {
    const candidate = this.#visited.peek();
    if (candidate === undefined) return;
    this.tasks += 1;
    if (take(candidate)) this.#visited.topChanged();
    else this.#visited.pop();
    this.#advancePast(candidate);
  }

  drop(): void {
    const candidate = this.#visited.pop();
    if (candidate !== undefined) this.#advancePast(candidate);
  }

  #advancePast(candidate: Candidate): void {
    const position = this.#frontier.get(candidate);
    if (position === undefined) return;
    this.#frontier.delete(candidate);
    this.#visitChildren(position);
  }

  #visit(position: number): void {
    const entry = this.#entries.at(position);
    if (entry === undefined) return;
    const candidate = this.#evaluate(entry.row);
    if (candidate !== undefined) this.#visited.push(candidate);
    if (
      candidate?.tasksOfService === 0 &&
      !candidate.failing &&
      !candidate.lacksRoom &&
      !candidate.lacksCpu &&
      candidate.locality === undefined
    ) {
      this.#frontier.set(candidate, position);
    } else {
      this.#visitChildren(position);
    }
  }

  #visitChildren(position: number): void {
    this.#visit(2 * position + 1);
    this.#visit(2 * position + 2);
  }
}

class Fork implements Branch {
  tasks: number;
  readonly #heap: Heap<Branch>;

  constructor(branches: Branch[], tasks: number, before: Before) {
    this.tasks = tasks;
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
  if (bestA.lacksRoom !== bestB.lacksRoom && bestA.need?.isFirst) return bestB.lacksRoom;
  if (bestA.lacksCpu !== bestB.lacksCpu) return bestB.lacksCpu;
  return a.tasks === b.tasks ? before(bestA, bestB) : a.tasks < b.tasks;
}

import type { Node, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { type Subject, subjectValue } from '../../shared/model/constraint.ts';
import type { Seen } from '../scheduler/filter.ts';
import { filtersOf } from '../scheduler/filters.ts';
import { Overlay } from '../scheduler/overlay.ts';
import { type ClusterView, FAILURES_TO_AVOID, type Group, plan } from '../scheduler/plan.ts';
import { spreadSubjects } from '../scheduler/spread.ts';

export type Move = Readonly<{ task: Task; toNodeId: string; reason: string }>;

export type MoveOptions = Readonly<{
  /** Tasks that may move; all of the service's count. */
  tasks: readonly Task[];
  /** At most so many. */
  budget: number;
  /** The next task runs before the old one stops: it needs room beside it. */
  startFirst: boolean;
  /** Nodes that get none. */
  avoids?: (node: Node) => boolean;
}>;

/** Nodes that the scheduler would not choose although they seem to be free: after so many there is something else to it. */
const MOST_REFUSALS = 20;

/**
 * Moves that make a service more even, over the values of its placement preferences first, then over the nodes below each.
 * `group` has the next task of the service. A task moves only where the scheduler itself would put it, and only from a place
 * with at least two more tasks than that one: so each move takes away from a sum of squares, and none is ever taken back.
 */
export function chooseMoves(cluster: ClusterView, group: Group, options: MoveOptions): Move[] {
  const { tasks, budget, startFirst, avoids = () => false } = options;
  const [next] = group.tasks;
  if (next === undefined) return [];
  const one = { ...group, tasks: [next] };
  const subjects = spreadSubjects(next.spec?.placement?.spreadOver ?? []);
  const overlay = new Overlay(cluster);
  const movable = newestLast(tasks);
  const moves: Move[] = [];
  for (let refusals = 0; moves.length < budget && refusals < MOST_REFUSALS; ) {
    const places = placesOf(overlay, one, subjects, movable, avoids);
    const crowded = findCrowded(places, 0);
    const task = crowded && movable.get(crowded.node.id)?.pop();
    if (crowded === undefined || task === undefined) break;
    if (!startFirst) overlay.remove(task);
    const relievedNodeIds = startFirst ? [task.nodeId] : [];
    const [decision] = plan(overlay, [{ ...one, relievedNodeIds }]);
    const to = decision?.kind === 'assign' ? decision.nodeId : undefined;
    const target = places.find(({ node }) => node.id === to);
    const gap = target && !avoids(target.node) ? gapBetween(crowded, target, places) : undefined;
    if (target === undefined || gap === undefined) {
      // It stays, and so do the others of its node.
      if (!startFirst) overlay.add(task.nodeId, task);
      movable.delete(task.nodeId);
      refusals += 1;
      continue;
    }
    if (startFirst) overlay.remove(task);
    overlay.add(target.node.id, task);
    moves.push({ task, toNodeId: target.node.id, reason: reasonOf(gap, next, subjects) });
  }
  return moves;
}

type Place = Readonly<{
  node: Node;
  /** Values of the preferences, and the node itself: the way down the tree. */
  path: readonly string[];
  /** Tasks of the service. */
  count: number;
  isMovable: boolean;
  isOpen: boolean;
}>;

function newestLast(tasks: readonly Task[]): Map<string, Task[]> {
  const madeAtMs = ({ meta }: Task) => meta?.createdAtMs ?? 0;
  const sorted = [...tasks].sort((a, b) => madeAtMs(a) - madeAtMs(b) || (a.id < b.id ? -1 : 1));
  return Map.groupBy(sorted, ({ nodeId }) => nodeId);
}

function placesOf(
  cluster: ClusterView,
  group: Group,
  subjects: readonly Subject[],
  movable: ReadonlyMap<string, readonly Task[]>,
  avoids: (node: Node) => boolean,
): Place[] {
  const seen: Seen[] = [...cluster.nodes()].map((node) => ({
    node,
    usage: cluster.usage(node.id),
  }));
  const [next] = group.tasks;
  const filters = next === undefined ? [] : filtersOf(next, { ...group, seen: () => seen });
  return seen.map((one) => {
    const { node, usage } = one;
    const isFailing = cluster.failures(node.id, group.key) >= FAILURES_TO_AVOID;
    return {
      node,
      path: [...subjects.map((subject) => subjectValue(subject, node)), node.id],
      count: usage.tasksOfService.get(group.serviceId) ?? 0,
      isMovable: (movable.get(node.id)?.length ?? 0) > 0,
      isOpen: !isFailing && !avoids(node) && filters.every((filter) => filter.passes(one)),
    };
  });
}

type Branch = Readonly<{ value: string; places: readonly Place[]; count: number }>;

function branchesOf(places: readonly Place[], depth: number): Branch[] {
  return [...Map.groupBy(places, ({ path }) => path[depth] ?? '')]
    .map(([value, members]) => ({ value, places: members, count: sum(members) }))
    .sort((a, b) => b.count - a.count || (a.value < b.value ? -1 : 1));
}

const sum = (places: readonly Place[]) => places.reduce((total, { count }) => total + count, 0);

/** The node that a task shall leave: of the branches that differ by two tasks or more, highest in the tree. */
function findCrowded(places: readonly Place[], depth: number): Place | undefined {
  const [first] = places;
  if (first === undefined || depth >= first.path.length) return undefined;
  const branches = branchesOf(places, depth);
  const from = branches.find((branch) => branch.places.some(({ isMovable }) => isMovable));
  const to = branches.findLast((branch) => branch.places.some(({ isOpen }) => isOpen));
  if (from !== undefined && to !== undefined && from.count - to.count >= 2) {
    return fullest(from.places, depth + 1);
  }
  for (const branch of branches) {
    const found = findCrowded(branch.places, depth + 1);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Down the branches with most tasks, to a node with one that may leave. */
function fullest(places: readonly Place[], depth: number): Place | undefined {
  const movable = places.filter(({ isMovable }) => isMovable);
  const [first] = movable;
  if (first === undefined || depth >= first.path.length) return first;
  const [branch] = branchesOf(places, depth).filter(({ value }) =>
    movable.some(({ path }) => path[depth] === value),
  );
  return branch && fullest(branch.places, depth + 1);
}

type Gap = Readonly<{ depth: number; from: Branch; to: Branch }>;

/**
 * The highest level that a move from `a` to `b` makes more even; undefined: there is none, or a higher one gets less even.
 * Branches that differ by one task only swap their counts: then the level below decides.
 */
function gapBetween(a: Place, b: Place, places: readonly Place[]): Gap | undefined {
  const parting = a.path.findIndex((value, i) => value !== b.path[i]);
  if (parting < 0) return undefined;
  for (let depth = parting; depth < a.path.length; depth++) {
    const [from, to] = [branchOf(a, depth, places), branchOf(b, depth, places)];
    if (from.count - to.count >= 2) return { depth, from, to };
    if (from.count <= to.count) return undefined;
  }
  return undefined;
}

function branchOf({ path }: Place, depth: number, places: readonly Place[]): Branch {
  const way = path.slice(0, depth + 1);
  const members = places.filter((other) => way.every((value, i) => value === other.path[i]));
  return { value: path[depth] ?? '', places: members, count: sum(members) };
}

function reasonOf(
  { depth, from, to }: Gap,
  { serviceName, spec }: Task,
  subjects: readonly Subject[],
): string {
  const isNode = depth >= subjects.length;
  const nameOf = ({ value, places: [first] }: Branch) =>
    isNode ? (first?.node.description?.hostname ?? value) : value || 'none';
  const of = isNode ? '' : ` by ${descriptorAt(spec?.placement?.spreadOver ?? [], depth)}`;
  return `rebalanced${of}: ${nameOf(from)} had ${from.count} tasks of ${serviceName}, ${nameOf(to)} had ${to.count}`;
}

/** Descriptors that spread over nothing are not counted. */
function descriptorAt(descriptors: readonly string[], depth: number): string {
  return descriptors.filter((one) => spreadSubjects([one]).length > 0)[depth] ?? '';
}

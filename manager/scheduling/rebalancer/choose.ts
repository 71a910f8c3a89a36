import type { Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { type Subject, subjectValue } from '../../../shared/model/service/constraint.ts';
import type { ClusterView } from '../scheduler/cluster-view.ts';
import type { NodeInfo } from '../scheduler/filter.ts';
import { filtersOf } from '../scheduler/filters.ts';
import { Overlay } from '../scheduler/overlay.ts';
import { type Group, Planner } from '../scheduler/plan.ts';
import { fullnessOf, fullnessStepOf, hasRoom, needOf } from '../scheduler/room.ts';
import { expectedSizeOf } from '../scheduler/sizes.ts';
import { FAILURES_TO_AVOID, spreadSubjects } from '../scheduler/spread.ts';
import type { Goal } from './goals.ts';

export type Move = Readonly<{
  task: Task;
  toNodeId: string;
  /** The imbalance in the present tense, and the stop reason of the task. */
  imbalance: string;
  reason: string;
}>;

export type MoveOptions = Readonly<{
  /** The tasks that can move. The balance is computed from all of the service's tasks. */
  tasks: readonly Task[];
  /** Maximum number of moves. */
  budget: number;
  /** Selects nodes that must not receive a task. */
  avoids?: (node: Node) => boolean;
  /** The reasons to move further tasks once the service is spread evenly. */
  goals?: readonly Goal[];
}>;

/**
 * The search for task moves stops after the scheduler has declined this many, because some other factor is blocking
 * them.
 */
const MAX_REFUSALS = 20;
/** The scheduler chooses nearly the same destination for every source, so few loaded nodes need to be tried. */
const MAX_SOURCES = 3;

/**
 * Returns the task moves that balance a service, first across the values of its placement preferences, such as zones,
 * and then across the nodes with the same value. `group` must contain the service's next task.
 *
 * A task moves only to where the scheduler would place it, and only from a node or zone that has at least two more
 * tasks than the destination. Each move therefore lowers the sum of the squared task counts, so moves never oscillate.
 * Further tasks then move for the `goals`, if that leaves the service as evenly spread.
 */
export function chooseMoves(cluster: ClusterView, group: Group, options: MoveOptions): Move[] {
  const { tasks, budget, avoids = () => false, goals = [] } = options;
  const [next] = group.tasks;
  if (next === undefined) return [];
  const one = { ...group, tasks: [next] };
  const subjects = spreadSubjects(next.spec?.placement?.spreadOver ?? []);
  const overlay = new Overlay(cluster);
  const sizeOn = ({ usage }: NodeInfo) => expectedSizeOf(next, usage.sizes);
  const fitsOn = (seen: NodeInfo) => hasRoom(seen, needOf(next, seen.usage.sizes));
  const moves: Move[] = [];
  // A refused move changes nothing, so it needs no further pass over the nodes.
  const planner = new Planner(overlay);
  let known: Place[] | undefined;
  const search = (maxRefusals: number, sourceOf: SourceOf, imbalanceOf: ImbalanceOf) => {
    const movable = newestLast(tasks.filter((task) => !moves.some((move) => move.task === task)));
    for (let refusals = 0; moves.length < budget && refusals < maxRefusals; ) {
      known ??= placesOf(overlay, one, subjects, avoids);
      const places = known;
      const source = sourceOf(places, ({ node }) => Boolean(movable.get(node.id)?.length));
      const task = source && movable.get(source.node.id)?.pop();
      if (source === undefined || task === undefined) return;
      // The replacement is placed while the old task still runs, in either update order.
      const [decision] = planner.place({ ...one, relievedNodeIds: [task.nodeId] });
      planner.endRound();
      const to = decision?.kind === 'assign' ? decision.nodeId : undefined;
      const target = places.find(({ node }) => node.id === to);
      const isAllowed = target && !avoids(target.node) && fitsOn(target);
      const found = isAllowed ? imbalanceOf(source, target, places) : undefined;
      if (target === undefined || found === undefined) {
        // Keep this task and all others on its node in place.
        movable.delete(task.nodeId);
        refusals += 1;
        continue;
      }
      // The texts read the nodes' usage, so they are built before it changes.
      const reason = `rebalanced${found.by}: ${found.text('had')}`;
      moves.push({ task, toNodeId: target.node.id, imbalance: found.text('has'), reason });
      overlay.remove(task);
      overlay.add(target.node.id, task);
      for (const id of [task.nodeId, target.node.id]) planner.nodeChanged(id);
      known = undefined;
    }
  };
  search(
    MAX_REFUSALS,
    (places, isMovable) => findCrowded(places, isMovable, 0),
    (from, to, places) => {
      const gap = gapBetween(from, to, places);
      return typeof gap === 'object' ? spreadImbalance(gap, next, subjects) : undefined;
    },
  );
  // The counts omit the other members of an availability group, so a move could bring two members together.
  if (goals.length === 0 || group.memberIds !== undefined) return moves;
  const goalsOf = (from: Place) => goals.filter((goal) => goal.isSource(from, sizeOn(from)));
  search(
    MAX_SOURCES,
    (places, isMovable) =>
      places.filter((at) => isMovable(at) && goalsOf(at).length > 0).sort(byLoad)[0],
    (from, to, places) => {
      const goal = goalsOf(from).find(({ accepts }) => accepts(from, to, sizeOn(to)));
      return goal && gapBetween(from, to, places) !== 'worse'
        ? loadImbalance(goal, from, to)
        : undefined;
    },
  );
  return moves;
}

type Place = NodeInfo &
  Readonly<{
    /** The node's path in the spread tree, which is its value for each preference followed by its id. */
    path: readonly string[];
    /** Number of the service's tasks on the node. */
    count: number;
    isOpen: boolean;
  }>;

/** `by` names the placement preference or the measure, and `text` describes the difference with the given verb. */
type Imbalance = Readonly<{ by: string; text(verb: 'has' | 'had'): string }>;
/** Reports whether a node has a task that can move. */
type IsMovable = (place: Place) => boolean;
type SourceOf = (places: readonly Place[], isMovable: IsMovable) => Place | undefined;
type ImbalanceOf = (from: Place, to: Place, places: readonly Place[]) => Imbalance | undefined;

function byLoad(a: Place, b: Place): number {
  return (
    fullnessStepOf(b) - fullnessStepOf(a) ||
    b.usage.tasks - a.usage.tasks ||
    (a.node.id < b.node.id ? -1 : 1)
  );
}

function newestLast(tasks: readonly Task[]): Map<string, Task[]> {
  const createdAtMs = ({ meta }: Task) => meta?.createdAtMs ?? 0;
  const sorted = [...tasks].sort(
    (a, b) => createdAtMs(a) - createdAtMs(b) || (a.id < b.id ? -1 : 1),
  );
  return Map.groupBy(sorted, ({ nodeId }) => nodeId);
}

function placesOf(
  cluster: ClusterView,
  group: Group,
  subjects: readonly Subject[],
  avoids: (node: Node) => boolean,
): Place[] {
  const seen: NodeInfo[] = [...cluster.nodes()].map((node) => ({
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
      usage,
      path: [...subjects.map((subject) => subjectValue(subject, node)), node.id],
      count: usage.tasksOfService.get(group.serviceId) ?? 0,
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

/**
 * Returns the node to move a task from. The search stops at the highest level of the placement preference tree at which
 * two branches differ by two or more tasks.
 */
function findCrowded(
  places: readonly Place[],
  isMovable: IsMovable,
  depth: number,
): Place | undefined {
  const [first] = places;
  if (first === undefined) return undefined;
  // At the last level, each node is a branch. Sorting all of them would take long in a large cluster.
  if (depth === first.path.length - 1) {
    const from = fullest(places.filter(isMovable), isMovable, depth);
    return from && places.some(({ isOpen, count }) => isOpen && from.count - count >= 2)
      ? from
      : undefined;
  }
  const branches = branchesOf(places, depth);
  const from = branches.find((branch) => branch.places.some(isMovable));
  const to = branches.findLast((branch) => branch.places.some(({ isOpen }) => isOpen));
  if (from !== undefined && to !== undefined && from.count - to.count >= 2) {
    return fullest(from.places, isMovable, depth + 1);
  }
  for (const branch of branches) {
    const found = findCrowded(branch.places, isMovable, depth + 1);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Follows the branches with the most tasks down to a node that has a movable task. */
function fullest(places: readonly Place[], isMovable: IsMovable, depth: number): Place | undefined {
  const movable = places.filter(isMovable);
  const [first] = movable;
  if (first === undefined || depth >= first.path.length) return first;
  const branch = branchesOf(places, depth).find((one) => one.places.some(isMovable));
  return branch && fullest(branch.places, isMovable, depth + 1);
}

type Gap = Readonly<{ depth: number; from: Branch; to: Branch }>;

/**
 * Returns the highest level of the placement preference tree whose balance improves if a task moves from `a` to `b`.
 * Returns `worse` if a higher level would get worse, and `equal` if no level changes. If the two branches differ by one task, the
 * move merely swaps their counts, so the next level decides.
 */
function gapBetween(a: Place, b: Place, places: readonly Place[]): Gap | 'equal' | 'worse' {
  const divergesAt = a.path.findIndex((value, i) => value !== b.path[i]);
  if (divergesAt < 0) return 'worse';
  for (let depth = divergesAt; depth < a.path.length; depth++) {
    const [from, to] = [branchOf(a, depth, places), branchOf(b, depth, places)];
    if (from.count - to.count >= 2) return { depth, from, to };
    if (from.count <= to.count) return 'worse';
  }
  return 'equal';
}

function branchOf({ path }: Place, depth: number, places: readonly Place[]): Branch {
  const prefix = path.slice(0, depth + 1);
  const members = places.filter((other) => prefix.every((value, i) => value === other.path[i]));
  return { value: path[depth] ?? '', places: members, count: sum(members) };
}

function spreadImbalance(
  { depth, from, to }: Gap,
  { serviceName, spec }: Task,
  subjects: readonly Subject[],
): Imbalance {
  const isNode = depth >= subjects.length;
  const nameOf = ({ value, places: [first] }: Branch) =>
    isNode ? (first?.node.description?.hostname ?? value) : value || 'none';
  return {
    by: isNode ? '' : ` by ${descriptorAt(spec?.placement?.spreadOver ?? [], depth)}`,
    text: (has) =>
      `${nameOf(from)} ${has} ${from.count} tasks of ${serviceName}, ${nameOf(to)} ${has} ${to.count}`,
  };
}

function loadImbalance({ measure }: Goal, from: Place, to: Place): Imbalance {
  const nameOf = ({ node }: Place) => node.description?.hostname ?? node.id;
  const loadOf = (place: Place) =>
    measure === 'memory' ? `${Math.round(100 * fullnessOf(place))}%` : place.usage.tasks;
  const unit = measure === 'memory' ? 'of its memory in expected use' : 'tasks in total';
  return {
    by: '',
    text: (has) =>
      `${nameOf(from)} ${has} ${loadOf(from)} ${unit}, ${nameOf(to)} ${has} ${loadOf(to)}`,
  };
}

/**
 * Returns the spread descriptor for a level of the placement preference tree. Invalid descriptors are skipped, because
 * they create no level.
 */
function descriptorAt(descriptors: readonly string[], depth: number): string {
  return descriptors.filter((one) => spreadSubjects([one]).length > 0)[depth] ?? '';
}

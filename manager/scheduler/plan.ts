import type { Node, Task, VolumeMove } from '../../shared/gen/shoal/v1/objects.ts';
import type { NetworkCapability, TaskContext } from '../../shared/version-gates/table.ts';
import type { PlacementRules } from '../model/placement-labels.ts';
import type { AffinityRule } from './affinity.ts';
import type { Filter, NodeInfo } from './filter.ts';
import { filtersOf } from './filters.ts';
import { chooseGeneric } from './generic.ts';
import { buildTree, type Candidate, spreadSubjects } from './spread.ts';
import { claimOf, MutableUsage, NO_USAGE, type NodeUsage } from './usage.ts';

/** A node is ranked last for a service whose tasks failed on it this many times within the window. */
export const FAILURES_TO_AVOID = 5; // Same as Swarm.
export const FAILURE_WINDOW_MS = 5 * 60_000; // Same as Swarm.

/** The scheduler's view of the cluster at the start of a round. */
export interface ClusterView {
  nodes(): Iterable<Node>;
  node(id: string): Node | undefined;
  /** Returns the combined usage of all tasks that are assigned to the node. */
  usage(nodeId: string): NodeUsage;
  /** Returns how many tasks of the group failed on the node within `FAILURE_WINDOW_MS`. */
  failures(nodeId: string, groupKey: string): number;
}

/** Tasks that the filters treat identically. They have the same service, spec version and preassigned node, if any. */
export type Group = Readonly<{
  key: string;
  serviceId: string;
  /** The group's tasks. The list is never empty. */
  tasks: readonly Task[];
  /** The preassigned node, for tasks of a global service. */
  nodeId?: string | undefined;
  /** Required plugins, as `Type/name`. */
  plugins?: readonly string[];
  neighbours?: readonly AffinityRule[];
  rules?: PlacementRules | undefined;
  networkNeeds?: readonly NetworkCapability[];
  /** Ids of the tasks whose predecessor in the slot is still stopping on the node that has the slot's volumes. */
  heldAtVolume?: ReadonlySet<string>;
  /**
   * If these tasks replace tasks that move to another node, the node of each old task. Placement preferences count the
   * old tasks as already gone.
   */
  relievedNodeIds?: readonly string[];
  /** The volume move in progress. Tasks whose volumes are on its source node wait until the copy has finished. */
  volumeMove?: VolumeMove | undefined;
}> &
  TaskContext;

export type Decision =
  | Readonly<{ kind: 'assign'; task: Task; nodeId: string }>
  /** `err` is Swarm's message, and `message` has more detailed reasons. */
  | Readonly<{ kind: 'wait'; task: Task; group: Group; err: string; message: string }>;

/**
 * Spreads the tasks of each group evenly over the nodes. The filters run once per node and group, and each placement
 * then takes O(log nodes). Every placement takes the earlier ones into account.
 */
export function plan(cluster: ClusterView, groups: readonly Group[]): Decision[] {
  const round = new RoundUsage(cluster);
  return groups.flatMap((group) => placeGroup(round, group));
}

export function groupKey(task: Task): string {
  return task.serviceId === '' ? `task/${task.id}` : `${task.serviceId}/${task.specVersion}`;
}

/** The usage of each node, including this round's placements. A node's usage is copied only when it changes. */
class RoundUsage {
  readonly cluster: ClusterView;
  readonly #touched = new Map<string, MutableUsage>();

  constructor(cluster: ClusterView) {
    this.cluster = cluster;
  }

  of(nodeId: string): NodeUsage {
    return this.#touched.get(nodeId) ?? this.cluster.usage(nodeId) ?? NO_USAGE;
  }

  *seen(): Iterable<NodeInfo> {
    for (const node of this.cluster.nodes()) yield { node, usage: this.of(node.id) };
  }

  /** Adds a task to the node's usage, and returns the task with its assigned generic resources. */
  place(node: Node, task: Task): { placed: Task; usage: NodeUsage } {
    let usage = this.#touched.get(node.id);
    if (usage === undefined) {
      usage = new MutableUsage(this.cluster.usage(node.id));
      this.#touched.set(node.id, usage);
    }
    const assignedResources = chooseGeneric(task, node, usage);
    const placed = assignedResources.length === 0 ? task : { ...task, assignedResources };
    usage.add(claimOf(placed));
    return { placed, usage };
  }
}

function placeGroup(round: RoundUsage, group: Group): Decision[] {
  const [first] = group.tasks;
  if (first === undefined) return [];
  const filters = filtersOf(first, { ...group, seen: () => round.seen() });
  return group.nodeId === undefined
    ? placeAnywhere(round, group, first, filters)
    : placeOn(round, group, group.nodeId, filters);
}

function placeAnywhere(
  round: RoundUsage,
  group: Group,
  first: Task,
  filters: readonly Filter[],
): Decision[] {
  const { serviceId } = group;
  const decisions: Decision[] = [];
  const tasks = placeAtVolumes(round, group, filters, decisions);
  if (tasks.length === 0) return decisions;
  const candidates: Candidate[] = [];
  const others: { node: Node; tasksOfService: number }[] = [];
  for (const node of round.cluster.nodes()) {
    const usage = round.of(node.id);
    if (filters.every((filter) => filter.passes({ node, usage }))) {
      candidates.push(candidateOf(round.cluster, node, usage, group));
    } else {
      others.push({ node, tasksOfService: usage.tasksOfService.get(serviceId) ?? 0 });
    }
  }
  for (const id of group.relievedNodeIds ?? []) {
    const node = round.cluster.node(id);
    if (node !== undefined) others.push({ node, tasksOfService: -1 });
  }
  const subjects = spreadSubjects(first.spec?.placement?.spreadOver ?? []);
  const tree = buildTree(candidates, others, subjects, group.rules?.order);
  const changing = filters.filter((filter) => filter.changes);
  const spreading = filters.filter((filter) => filter.placed !== undefined);
  let refusal: Refusal | undefined;
  for (const task of tasks) {
    while (spreading.length > 0 && isClosed(round, spreading, tree.best())) tree.drop();
    if (tree.best() === undefined) {
      refusal ??= refusalOf(round, round.cluster.nodes(), filters);
      decisions.push({ kind: 'wait', task, group, ...refusal });
      continue;
    }
    tree.place((candidate) => {
      const { node } = candidate;
      const { placed, usage } = round.place(node, task);
      decisions.push({ kind: 'assign', task: placed, nodeId: node.id });
      for (const filter of spreading) filter.placed?.(node);
      Object.assign(candidate, rankOf(node, usage, serviceId));
      return changing.every((filter) => filter.passes({ node, usage }));
    });
  }
  return decisions;
}

/**
 * Schedules the tasks that belong on the node that has their slot's local volumes. Returns the remaining tasks, which
 * can go anywhere.
 */
function placeAtVolumes(
  round: RoundUsage,
  group: Group,
  filters: readonly Filter[],
  decisions: Decision[],
): readonly Task[] {
  const rule = group.rules?.volume ?? 'prefer';
  if (rule === 'ignore') return group.tasks;
  return group.tasks.filter((task) => {
    if (task.volumeNodeId === undefined) return true;
    if (task.volumeNodeId === group.volumeMove?.fromNodeId) {
      const { volume, toNodeId } = group.volumeMove;
      const to = round.cluster.node(toNodeId)?.description?.hostname ?? toNodeId;
      const err = `volume ${volume} is being moved to ${to}`;
      decisions.push({ kind: 'wait', task, group, err, message: 'pending task scheduling' });
      return false;
    }
    const node = round.cluster.node(task.volumeNodeId);
    const seen = node && { node, usage: round.of(node.id) };
    const failed = seen && filters.find((filter) => !filter.passes(seen));
    const isFailing = round.cluster.failures(task.volumeNodeId, group.key) >= FAILURES_TO_AVOID;
    if (seen && failed === undefined && (rule === 'require' || !isFailing)) {
      const { placed } = round.place(seen.node, task);
      decisions.push({ kind: 'assign', task: placed, nodeId: seen.node.id });
      for (const filter of filters) filter.placed?.(seen.node);
      return false;
    }
    // Waiting for the slot's previous task to stop only helps if capacity is the sole obstacle.
    const lacksCapacity = seen && filters.every((filter) => filter.changes || filter.passes(seen));
    const isHeld = !isFailing && lacksCapacity && group.heldAtVolume?.has(task.id);
    if (rule !== 'require' && !isHeld) return true;
    const name = node?.description?.hostname ?? task.volumeNodeId;
    const why = seen === undefined ? 'which was removed' : (failed?.detail(seen) ?? '');
    const err = `no suitable node (the volumes of this slot are on ${name}: ${why})`;
    decisions.push({ kind: 'wait', task, group, err, message: 'pending task scheduling' });
    return false;
  });
}

/** Reports whether an earlier placement of this group has made the candidate fail a filter. */
function isClosed(
  round: RoundUsage,
  filters: readonly Filter[],
  candidate: Candidate | undefined,
): boolean {
  if (candidate === undefined) return false;
  const seen = { node: candidate.node, usage: round.of(candidate.node.id) };
  return !filters.every((filter) => filter.passes(seen));
}

export function candidateOf(
  cluster: ClusterView,
  node: Node,
  usage: NodeUsage,
  { key, serviceId }: Pick<Group, 'key' | 'serviceId'>,
): Candidate {
  const failing = cluster.failures(node.id, key) >= FAILURES_TO_AVOID;
  return { node, failing, ...rankOf(node, usage, serviceId) };
}

function rankOf(node: Node, usage: NodeUsage, serviceId: string) {
  const resources = node.description?.resources;
  return {
    tasksOfService: usage.tasksOfService.get(serviceId) ?? 0,
    tasks: usage.tasks,
    freeMemoryBytes: (resources?.memoryBytes ?? 0) - usage.reservedMemoryBytes,
    freeNanoCpus: (resources?.nanoCpus ?? 0) - usage.reservedNanoCpus,
  };
}

function placeOn(
  round: RoundUsage,
  group: Group,
  nodeId: string,
  filters: readonly Filter[],
): Decision[] {
  const node = round.cluster.node(nodeId);
  return group.tasks.map((task): Decision => {
    const seen = node && { node, usage: round.of(nodeId) };
    if (seen === undefined || !filters.every((filter) => filter.passes(seen))) {
      return { kind: 'wait', task, group, ...refusalOf(round, node ? [node] : [], filters) };
    }
    return { kind: 'assign', task: round.place(seen.node, task).placed, nodeId };
  });
}

type Refusal = Readonly<{ err: string; message: string }>;
const MAX_DETAILS = 4;

/**
 * Explains why no node is suitable at this point of the round. Each node is counted under the first filter that it
 * fails.
 */
function refusalOf(round: RoundUsage, nodes: Iterable<Node>, filters: readonly Filter[]): Refusal {
  const failed = new Map<Filter, number>();
  const details = new Map<string, number>();
  for (const node of nodes) {
    const seen: NodeInfo = { node, usage: round.of(node.id) };
    const filter = filters.find((candidate) => !candidate.passes(seen));
    if (filter === undefined) continue;
    increment(failed, filter);
    increment(details, filter.detail(seen));
  }
  const reasons = [...failed]
    .sort(([a, countA], [b, countB]) => countB - countA || filters.indexOf(a) - filters.indexOf(b))
    .map(([filter, count]) => filter.explain(count));
  const err =
    reasons.length === 0 ? 'no suitable node' : `no suitable node (${reasons.join('; ')})`;
  const lines = [...details]
    .sort(([a, countA], [b, countB]) => countB - countA || (a < b ? -1 : 1))
    .slice(0, MAX_DETAILS)
    .map(([detail, count]) => `${count === 1 ? '1 node' : `${count} nodes`}: ${detail}`);
  const message = ['pending task scheduling', ...(lines.length > 0 ? [lines.join('; ')] : [])];
  return { err, message: message.join(': ') };
}

function increment<K>(counts: Map<K, number>, key: K): void {
  counts.set(key, (counts.get(key) ?? 0) + 1);
}

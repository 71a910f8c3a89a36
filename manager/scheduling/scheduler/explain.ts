import { formatBinarySize } from '../../../shared/docker/size.ts';
import type { TaskSize } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { reasonText } from '../../../shared/reasons/text.ts';
import type { ClusterView } from './cluster-view.ts';
import { filtersOf } from './filters.ts';
import { candidateOf, type Group, plan } from './plan.ts';
import { fullnessOf } from './room.ts';
import { expectedSizeOf, type Sizes } from './sizes.ts';
import { LESS_FULL, preference, TIE } from './spread.ts';
import { claimOf, MutableUsage } from './usage.ts';

const MAX_REASONS = 2;

/** The result of evaluating one node for an additional task of a group. */
export type NodeEvaluation = Readonly<{
  node: Node;
  /** The reason from the first filter that fails, or undefined if the task fits. */
  refusal: string | undefined;
  tasksOfService: number;
  tasks: number;
}>;

/** Runs the scheduler's filters on every node, or only on the node that the group is bound to. */
export function evaluateNodes(cluster: ClusterView, group: Group): NodeEvaluation[] {
  const [first] = group.tasks;
  if (first === undefined) return [];
  const seen = () => [...cluster.nodes()].map((node) => ({ node, usage: cluster.usage(node.id) }));
  const filters = filtersOf(first, { ...group, seen });
  const bound = group.nodeId === undefined ? undefined : cluster.node(group.nodeId);
  const nodes = group.nodeId === undefined ? cluster.nodes() : bound ? [bound] : [];
  return [...nodes].map((node) => {
    const usage = cluster.usage(node.id);
    const failed = filters.find((filter) => !filter.passes({ node, usage }));
    return {
      node,
      refusal: failed && reasonText(failed.detail({ node, usage })),
      tasksOfService: usage.tasksOfService.get(group.serviceId) ?? 0,
      tasks: usage.tasks,
    };
  });
}

/** Returns the node that would receive the group's next task, or undefined if the task would stay pending. */
export function nextNode(cluster: ClusterView, group: Group): Node | undefined {
  const [decision] = plan(cluster, [{ ...group, tasks: group.tasks.slice(0, 1) }]);
  return decision?.kind === 'assign' ? cluster.node(decision.nodeId) : undefined;
}

/**
 * Names the criterion that decides for an assigned task's node, or for another node. The original decision is not
 * stored, so the task is placed again in the current cluster.
 */
export function explainPlacement(cluster: ClusterView, group: Group, task: Task): string {
  const own = cluster.node(task.nodeId);
  if (own === undefined) return "the task's node was removed from the cluster";
  const without = withoutTask(cluster, task);
  const [evaluation] = evaluateNodes(without, { ...group, nodeId: own.id });
  if (evaluation?.refusal !== undefined) {
    return `the task stays, but its node would not accept it now: ${evaluation.refusal}`;
  }
  if (group.nodeId !== undefined) return 'one task runs on each node';
  const next = nextNode(without, group) ?? own;
  if (next.id === own.id && task.volumeNodeId === own.id && group.rules?.volume !== 'ignore')
    return 'the volumes of its slot are on this node';
  const rival = next.id === own.id ? nextNode(withoutNode(without, own.id), group) : next;
  if (rival === undefined) return onlyNodeReason(evaluateNodes(without, group), own);
  const loser = next.id === own.id ? rival : own;
  const [best, other] = [next, loser].map((node) =>
    candidateOf(without, node, without.usage(node.id), group),
  );
  const name = rival.description?.hostname ?? rival.id;
  const ranked = best && other && preference(best, other, group.rules?.order);
  if (ranked === TIE) return `as suitable as ${name}`;
  const percent = (node: Node) =>
    `${Math.round(100 * fullnessOf({ node, usage: without.usage(node.id) }))}%`;
  const figures =
    ranked === LESS_FULL ? ` (${percent(next)} against ${percent(loser)}, without this task)` : '';
  const why = ranked === undefined ? overridingReason(group, task) : ranked + figures;
  return next.id === own.id
    ? `preferred to ${name}: ${why}`
    : `the task stays, but ${name} would be chosen now: ${why}`;
}

/** Names the rule that has decided against the ranking of two nodes. */
function overridingReason({ storage, stackData }: Group, { spec }: Task): string {
  const descriptors = spec?.placement?.spreadOver ?? [];
  if (descriptors.length > 0) return `spread over ${descriptors.join(' and ')}`;
  if (stackData !== undefined) return "the stack's other volumes are there";
  return storage === undefined
    ? 'the volumes of its slot are there'
    : 'its cluster volumes were last used there';
}

/** Names the most common reasons for which the other nodes refuse a task. */
function onlyNodeReason(evaluations: readonly NodeEvaluation[], own: Node): string {
  const others = evaluations.filter(({ node }) => node.id !== own.id);
  if (others.length === 0) return 'the only node of the cluster';
  const reasons = [...Map.groupBy(others, ({ refusal }) => refusal ?? 'does not have its data')]
    .sort(([, a], [, b]) => b.length - a.length)
    .map(([reason]) => reason);
  const more = reasons.length > MAX_REASONS ? ['and other reasons'] : [];
  return `no other node accepts it (${[...reasons.slice(0, MAX_REASONS), ...more].join('; ')})`;
}

/** Describes a task's expected size, and where that figure comes from. `stored` is the service's measurement. */
export function explainSize(task: Task, sizes: Sizes, stored: TaskSize | undefined): string {
  const bytes = expectedSizeOf(task, sizes);
  if (bytes === 0) return 'unknown, because no task has been measured yet';
  const { reservations, limits } = task.spec?.resources ?? {};
  const size = formatBinarySize(bytes);
  const measured = stored
    ? `the measured peak is ${formatBinarySize(stored.peakBytes)}`
    : 'no task has been measured yet';
  if (bytes === reservations?.memoryBytes) return `${size}, its reservation (${measured})`;
  if (stored === undefined) return `unknown, because ${measured} (the scheduler assumes ${size})`;
  if (bytes === limits?.memoryBytes) return `${size}, its limit (${measured})`;
  const startingBytes = expectedSizeOf(task, sizes, true);
  const detail =
    startingBytes > Math.max(bytes, 1.2 * stored.typicalBytes) || stored.typicalBytes > bytes
      ? `up to ${formatBinarySize(startingBytes)} during its start`
      : `usually up to ${formatBinarySize(stored.typicalBytes)}`;
  return `${size}, the measured peak (${detail})`;
}

function withoutNode(cluster: ClusterView, nodeId: string): ClusterView {
  return {
    usage: (id) => cluster.usage(id),
    failures: (id, key) => cluster.failures(id, key),
    nodes: () => [...cluster.nodes()].filter(({ id }) => id !== nodeId),
    node: (id) => (id === nodeId ? undefined : cluster.node(id)),
  };
}

function withoutTask(cluster: ClusterView, task: Task): ClusterView {
  const usage = new MutableUsage(cluster.usage(task.nodeId));
  usage.subtract(claimOf(task));
  return {
    nodes: () => cluster.nodes(),
    node: (id) => cluster.node(id),
    usage: (id) => (id === task.nodeId ? usage : cluster.usage(id)),
    failures: (id, key) => cluster.failures(id, key),
  };
}

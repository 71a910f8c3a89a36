import type { Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { reasonText } from '../../../shared/reasons/text.ts';
import type { ClusterView } from './cluster-view.ts';
import { filtersOf } from './filters.ts';
import { candidateOf, type Group, plan } from './plan.ts';
import { preference } from './spread.ts';
import { claimOf, MutableUsage } from './usage.ts';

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

/** Explains whether the scheduler would place an assigned task on the same node again, and if not, why. */
export function explainPlacement(cluster: ClusterView, group: Group, task: Task): string {
  const own = cluster.node(task.nodeId);
  if (own === undefined) return "the task's node was removed from the cluster";
  const without = withoutTask(cluster, task);
  const [evaluation] = evaluateNodes(without, { ...group, nodeId: own.id });
  if (evaluation?.refusal !== undefined) {
    return `the task stays, but its node would not accept it now: ${evaluation.refusal}`;
  }
  const next = nextNode(without, group);
  if (next === undefined || next.id === own.id) {
    return group.nodeId === undefined
      ? 'the scheduler would choose this node again'
      : 'one task runs on each node';
  }
  const [best, current] = [next, own].map((node) =>
    candidateOf(without, node, without.usage(node.id), group),
  );
  const why = best && current && preference(best, current, group.rules?.order);
  const name = next.description?.hostname ?? next.id;
  return `the task stays, but ${name} would be chosen now: ${why ?? 'placement preferences'}`;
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

import type { Node, Task } from '../../shared/gen/shoal/v1/objects.ts';
import type { ClusterView, Decision, Group } from './plan.ts';
import { plan } from './plan.ts';
import { claimOf, MutableUsage, type NodeUsage } from './usage.ts';

/** A copy-on-write view of the cluster, in which tasks can be added to and removed from nodes. */
export class Overlay implements ClusterView {
  readonly #cluster: ClusterView;
  readonly #usage = new Map<string, MutableUsage>();

  constructor(cluster: ClusterView) {
    this.#cluster = cluster;
  }

  nodes(): Iterable<Node> {
    return this.#cluster.nodes();
  }

  node(id: string): Node | undefined {
    return this.#cluster.node(id);
  }

  failures(nodeId: string, key: string): number {
    return this.#cluster.failures(nodeId, key);
  }

  usage(nodeId: string): NodeUsage {
    return this.#mutableUsage(nodeId);
  }

  add(nodeId: string, task: Task): void {
    this.#mutableUsage(nodeId).add(claimOf(task));
  }

  remove(task: Task): void {
    this.#mutableUsage(task.nodeId).subtract(claimOf(task));
  }

  protected begin(nodeId: string): MutableUsage {
    return new MutableUsage(this.#cluster.usage(nodeId));
  }

  #mutableUsage(nodeId: string): MutableUsage {
    const usage = this.#usage.get(nodeId) ?? this.begin(nodeId);
    this.#usage.set(nodeId, usage);
    return usage;
  }
}

/**
 * Places task groups in order of descending priority. Capacity that a pending task is waiting for is withheld from
 * tasks of lower priority. Otherwise the replacements of preempted tasks would take that capacity back before enough
 * has been freed.
 */
export function planByPriority(
  cluster: ClusterView,
  groups: readonly Group[],
  expected: ReadonlyMap<string, Readonly<{ task: Task; nodeId: string }>>,
  priorityOf: (serviceId: string) => number,
): Decision[] {
  const overlay = new Overlay(cluster);
  const decisions: Decision[] = [];
  const placed = new Set<string>();
  const levels = [...new Set(groups.map(({ serviceId }) => priorityOf(serviceId)))];
  let above = Number.POSITIVE_INFINITY;
  for (const level of levels.sort((a, b) => b - a)) {
    for (const { task, nodeId } of expected.values()) {
      const priority = priorityOf(task.serviceId);
      if (priority > level && priority <= above && !placed.has(task.id)) overlay.add(nodeId, task);
    }
    above = level;
    const equals = groups.filter(({ serviceId }) => priorityOf(serviceId) === level);
    for (const decision of plan(overlay, equals)) {
      decisions.push(decision);
      if (decision.kind !== 'assign') continue;
      placed.add(decision.task.id);
      overlay.add(decision.nodeId, decision.task);
    }
  }
  return decisions;
}

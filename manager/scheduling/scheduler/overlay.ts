import type { Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ClusterView } from './cluster-view.ts';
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
    return this.#usage.get(nodeId) ?? this.#cluster.usage(nodeId);
  }

  add(nodeId: string, task: Task): void {
    this.#mutableUsage(nodeId).add(claimOf(task));
  }

  remove(task: Task): void {
    this.#mutableUsage(task.nodeId).subtract(claimOf(task));
  }

  /** Discards all changes, and returns the ids of the affected nodes. */
  reset(): string[] {
    const nodeIds = [...this.#usage.keys()];
    this.#usage.clear();
    return nodeIds;
  }

  #mutableUsage(nodeId: string): MutableUsage {
    let usage = this.#usage.get(nodeId);
    if (usage === undefined) {
      usage = new MutableUsage(this.#cluster.usage(nodeId));
      this.#usage.set(nodeId, usage);
    }
    return usage;
  }
}

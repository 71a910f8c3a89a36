import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ClusterView } from './cluster-view.ts';
import type { NodeUsage } from './usage.ts';

/** A node and its current usage. Ordinals are consecutive, so an index can keep its data for each node in an array. */
export type NodeRow = Readonly<{ ordinal: number; node: Node; usage: NodeUsage }>;

type LinkedRow = {
  readonly ordinal: number;
  node: Node;
  usage: NodeUsage;
  /** The table's version after the row's last change. */
  version: number;
  older: LinkedRow | undefined;
  newer: LinkedRow | undefined;
};

/**
 * Lists the nodes in the order of their last change. Recording a change takes constant time however many indexes exist,
 * because each index catches up only when it is used. Rows are never removed. Build a new table instead.
 */
export class NodeTable {
  readonly #cluster: ClusterView;
  readonly #rows = new Map<string, LinkedRow>();
  #newest: LinkedRow | undefined;

  constructor(cluster: ClusterView) {
    this.#cluster = cluster;
    for (const node of cluster.nodes()) this.put(node);
  }

  /** A number that grows with every change. It is 0 while the table is empty. */
  get version(): number {
    return this.#newest?.version ?? 0;
  }

  get size(): number {
    return this.#rows.size;
  }

  get(nodeId: string): NodeRow | undefined {
    return this.#rows.get(nodeId);
  }

  rows(): Iterable<NodeRow> {
    return this.#rows.values();
  }

  /** Adds a node, or records that the node or its usage has changed. */
  put(node: Node): void {
    const usage = this.#cluster.usage(node.id);
    const version = this.version + 1;
    let row = this.#rows.get(node.id);
    if (row === undefined) {
      row = { ordinal: this.#rows.size, node, usage, version, older: undefined, newer: undefined };
      this.#rows.set(node.id, row);
    } else {
      row.node = node;
      row.usage = usage;
      row.version = version;
    }
    if (row === this.#newest) return;
    if (row.older !== undefined) row.older.newer = row.newer;
    if (row.newer !== undefined) row.newer.older = row.older;
    row.older = this.#newest;
    row.newer = undefined;
    if (this.#newest !== undefined) this.#newest.newer = row;
    this.#newest = row;
  }

  /** Returns each row that was added or changed after the table had the given version, oldest change first. */
  changedSince(version: number): NodeRow[] {
    const rows: NodeRow[] = [];
    for (let row = this.#newest; row !== undefined && row.version > version; row = row.older) {
      rows.push(row);
    }
    return rows.reverse();
  }
}

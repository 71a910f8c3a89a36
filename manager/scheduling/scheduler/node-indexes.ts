import type { LRUCache } from 'lru-cache';
import { lruCache } from '../../../shared/lru-cache.ts';
import type { Subject } from '../../../shared/model/service/constraint.ts';
import { CandidateIndex } from './candidate-index.ts';
import type { ClusterView } from './cluster-view.ts';
import type { Filter, NodeInfo } from './filter.ts';
import { type NodeRow, NodeTable } from './node-table.ts';
import { type Refusal, RefusalTally } from './refusal.ts';
import type { Order } from './spread.ts';

/** Maximum number of candidate indexes. One index takes up to 200 bytes per node. */
const MAX_INDEXES = 32;
/** Maximum number of refusal tallies. One tally typically takes 8 bytes per node. */
const MAX_TALLIES = 512;

/**
 * Caches what the filters have found out about the nodes. A candidate index or refusal tally is built on first use. On
 * each later use, it evaluates only the nodes that have changed in between.
 */
export class NodeIndexes {
  /** The total number of times that a node was evaluated. */
  evaluations = 0;
  readonly #cluster: ClusterView;
  readonly #candidates = lruCache<CandidateIndex>(MAX_INDEXES);
  readonly #tallies = lruCache<RefusalTally>(MAX_TALLIES);
  /** The table is built on first use, because tasks with a preassigned node do not need it. */
  #builtTable: NodeTable | undefined;

  constructor(cluster: ClusterView) {
    this.#cluster = cluster;
  }

  get nodeCount(): number {
    return this.#table.size;
  }

  nodeChanged(nodeId: string): void {
    if (this.#builtTable === undefined) return;
    const node = this.#cluster.node(nodeId);
    if (node !== undefined) {
      this.#builtTable.put(node);
    } else if (this.#builtTable.get(nodeId) !== undefined) {
      // Nodes are rarely removed, so start over instead of supporting removal in every index.
      this.#builtTable = undefined;
      this.#candidates.clear();
      this.#tallies.clear();
    }
  }

  /** Returns all nodes, or the existing ones among `ids`. */
  nodes(ids?: ReadonlySet<string>): Iterable<NodeInfo> {
    const table = this.#table;
    this.evaluations += (ids ?? table).size;
    return ids === undefined ? table.rows() : [...ids].flatMap((id) => table.get(id) ?? []);
  }

  /** Returns the up-to-date index of the nodes that pass the static ones among the filters. */
  candidates(
    filters: readonly Filter[],
    subjects: readonly Subject[],
    order: Order,
  ): CandidateIndex {
    const statics = filters.filter(({ isStatic }) => isStatic);
    const key = `${order} ${JSON.stringify(subjects)} ${keyOf(statics)}`;
    const index = cached(this.#candidates, key, () => new CandidateIndex(statics, subjects, order));
    for (const row of this.#takeChanges(index)) index.update(row);
    return index;
  }

  /** Reports whether equal filters were refused before and every node still fails one of them. */
  fitsNowhere(filters: readonly Filter[]): boolean {
    if (this.#tallies.size === 0 || !this.#tallies.has(keyOf(filters))) return false;
    return this.#tally(filters).refusedNodes === this.nodeCount;
  }

  /** Explains why no node passes the filters. */
  refusal(filters: readonly Filter[]): Refusal {
    return this.#tally(filters).refusal(filters);
  }

  forgetRefusals(): void {
    if (this.#tallies.size > 0) this.#tallies.clear();
  }

  get #table(): NodeTable {
    this.#builtTable ??= new NodeTable(this.#cluster);
    return this.#builtTable;
  }

  #tally(filters: readonly Filter[]): RefusalTally {
    const tally = filters.some(({ isVolatile }) => isVolatile)
      ? new RefusalTally()
      : cached(this.#tallies, keyOf(filters), () => new RefusalTally());
    for (const row of this.#takeChanges(tally)) tally.update(row, filters);
    return tally;
  }

  /** Returns the rows that have changed since the reader's version, and advances that version. */
  #takeChanges(reader: { version: number }): NodeRow[] {
    const rows = this.#table.changedSince(reader.version);
    reader.version = this.#table.version;
    this.evaluations += rows.length;
    return rows;
  }
}

function cached<V extends object>(cache: LRUCache<string, V>, key: string, create: () => V): V {
  const known = cache.get(key);
  if (known !== undefined) return known;
  const created = create();
  cache.set(key, created);
  return created;
}

function keyOf(filters: readonly Filter[]): string {
  return JSON.stringify(filters.map(({ key }) => key));
}

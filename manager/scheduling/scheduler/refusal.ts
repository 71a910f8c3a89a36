import type { Filter, NodeInfo } from './filter.ts';
import type { NodeRow } from './node-table.ts';

/** Explains why no node is suitable. `err` is Swarm's message, and `message` has more detailed reasons. */
export type Refusal = Readonly<{ err: string; message: string }>;

const MAX_DETAILS = 4;

/** The number of nodes on which a filter was the first to fail, with the same detailed reason. */
type Reason = { readonly filterIndex: number; readonly detail: string; nodes: number };

/**
 * Counts the nodes under the first filter that each one fails. The tally is updated node by node, so retrying an
 * unschedulable group evaluates only the nodes that have changed. All calls must pass filters with the same keys.
 */
export class RefusalTally {
  /** The version of the node table that the tally reflects. */
  version = 0;
  /** The number of nodes that fail a filter. */
  refusedNodes = 0;
  /** The reason of each node that fails a filter, by ordinal. */
  readonly #reasonOfNode: (Reason | undefined)[] = [];
  /** The reasons by filter index and detail. */
  readonly #reasons = new Map<number, Map<string, Reason>>();
  #refusal: Refusal | undefined;

  update(row: NodeRow, filters: readonly Filter[]): void {
    const [was, is] = [this.#reasonOfNode[row.ordinal], this.#reasonOf(row, filters)];
    this.#reasonOfNode[row.ordinal] = is;
    if (was === is) return;
    this.#refusal = undefined;
    if (is !== undefined) this.#count(is, 1);
    if (was !== undefined) this.#count(was, -1);
  }

  refusal(filters: readonly Filter[]): Refusal {
    this.#refusal ??= describe(
      [...this.#reasons.values()].flatMap((reasons) => [...reasons.values()]),
      filters,
    );
    return this.#refusal;
  }

  #reasonOf(row: NodeRow, filters: readonly Filter[]): Reason | undefined {
    const filterIndex = filters.findIndex((filter) => !filter.passes(row));
    if (filterIndex < 0) return undefined;
    const detail = filters[filterIndex]?.detail(row) ?? '';
    const reasons = this.#reasons.get(filterIndex) ?? new Map<string, Reason>();
    const known = reasons.get(detail);
    if (known !== undefined) return known;
    const reason = { filterIndex, detail, nodes: 0 };
    this.#reasons.set(filterIndex, reasons.set(detail, reason));
    return reason;
  }

  #count(reason: Reason, by: 1 | -1): void {
    this.refusedNodes += by;
    reason.nodes += by;
    if (reason.nodes === 0) this.#reasons.get(reason.filterIndex)?.delete(reason.detail);
  }
}

/** Explains why a task cannot run on its preassigned node. `seen` is undefined if that node does not exist. */
export function refusalOn(seen: NodeInfo | undefined, filters: readonly Filter[]): Refusal {
  const tally = new RefusalTally();
  if (seen !== undefined) tally.update({ ordinal: 0, ...seen }, filters);
  return tally.refusal(filters);
}

function describe(reasons: readonly Reason[], filters: readonly Filter[]): Refusal {
  const byFilter = new Map<number, number>();
  const byDetail = new Map<string, number>();
  for (const { filterIndex, detail, nodes } of reasons) {
    byFilter.set(filterIndex, (byFilter.get(filterIndex) ?? 0) + nodes);
    byDetail.set(detail, (byDetail.get(detail) ?? 0) + nodes);
  }
  const summary = [...byFilter]
    .sort(([a, countA], [b, countB]) => countB - countA || a - b)
    .map(([filterIndex, count]) => filters[filterIndex]?.explain(count));
  const err =
    summary.length === 0 ? 'no suitable node' : `no suitable node (${summary.join('; ')})`;
  const lines = [...byDetail]
    .sort(([a, countA], [b, countB]) => countB - countA || (a < b ? -1 : 1))
    .slice(0, MAX_DETAILS)
    .map(([detail, count]) => `${count === 1 ? '1 node' : `${count} nodes`}: ${detail}`);
  const message = ['pending task scheduling', ...(lines.length > 0 ? [lines.join('; ')] : [])];
  return { err, message: message.join(': ') };
}

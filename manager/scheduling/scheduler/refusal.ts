import type { Reason, ReasonOf } from '../../../shared/reasons/codes.ts';
import { pendingMessage, reasonText } from '../../../shared/reasons/text.ts';
import type { Filter, NodeInfo } from './filter.ts';
import type { NodeRow } from './node-table.ts';

/** Why a task stays pending. `err` is Swarm's text for the reason, and `message` has the details. */
export type Refusal = Readonly<{ reason: Reason; err: string; message: string }>;

export function refusalFor(reason: Reason): Refusal {
  return { reason, err: reasonText(reason), message: pendingMessage(reason) };
}

const MAX_DETAILS = 4;

/** The number of nodes on which a filter was the first to fail, with the same detailed reason. */
type Count = {
  readonly filterIndex: number;
  readonly detail: string;
  readonly cause: Reason;
  nodes: number;
};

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
  readonly #reasonOfNode: (Count | undefined)[] = [];
  /** The reasons by filter index and detail. */
  readonly #reasons = new Map<number, Map<string, Count>>();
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

  #reasonOf(row: NodeRow, filters: readonly Filter[]): Count | undefined {
    const filterIndex = filters.findIndex((filter) => !filter.passes(row));
    const filter = filters[filterIndex];
    if (filter === undefined) return undefined;
    const cause = filter.detail(row);
    const detail = reasonText(cause);
    const reasons = this.#reasons.get(filterIndex) ?? new Map<string, Count>();
    const known = reasons.get(detail);
    if (known !== undefined) return known;
    const reason = { filterIndex, detail, cause, nodes: 0 };
    this.#reasons.set(filterIndex, reasons.set(detail, reason));
    return reason;
  }

  #count(reason: Count, by: 1 | -1): void {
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

function describe(reasons: readonly Count[], filters: readonly Filter[]): Refusal {
  const byFilter = new Map<number, number>();
  const byDetail = new Map<string, ReasonOf<'on-nodes'>>();
  for (const { filterIndex, detail, cause, nodes } of reasons) {
    byFilter.set(filterIndex, (byFilter.get(filterIndex) ?? 0) + nodes);
    const total = (byDetail.get(detail)?.nodes ?? 0) + nodes;
    byDetail.set(detail, { code: 'on-nodes', nodes: total, cause });
  }
  const summary = [...byFilter]
    .sort(([a, countA], [b, countB]) => countB - countA || a - b)
    .flatMap(([filterIndex, count]) => filters[filterIndex]?.explain(count) ?? []);
  const details = [...byDetail]
    .sort(([a, ofA], [b, ofB]) => ofB.nodes - ofA.nodes || (a < b ? -1 : 1))
    .slice(0, MAX_DETAILS)
    .map(([, detail]) => detail);
  return refusalFor({ code: 'no-suitable-node', summary, details });
}

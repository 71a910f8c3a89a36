import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { type Subject, subjectValue } from '../../../shared/model/service/constraint.ts';
import { type Filter, passesAll } from './filter.ts';
import { Heap } from './heap.ts';
import type { NodeRow } from './node-table.ts';
import { BEFORE, type Before, type Candidate, type Order, rankOf, rerank } from './spread.ts';

/** A node in the index. Its rank is the one for a service that has neither tasks nor failures on the node. */
export type IndexEntry = {
  readonly row: NodeRow;
  readonly rank: Candidate;
  readonly domain: Domain;
  /** The entry's position in the heap of its domain. */
  position: number;
};

/** The nodes that have the same values for the first placement preferences, such as the nodes of one zone. */
export type Domain = Readonly<{
  parent: Domain | undefined;
  value: string;
  /** The subdomains, by their value for the next preference. */
  children: Map<string, Domain>;
  /** The domain's nodes. Only domains of the last preference have any. */
  entries: Heap<IndexEntry>;
}>;

/**
 * The nodes that pass a set of static filters, divided by placement preferences and ordered by load. All groups with
 * the same static filters, preferences and order share one index.
 */
export class CandidateIndex {
  /** The version of the node table that the index reflects. */
  version = 0;
  readonly root: Domain;
  readonly before: Before;
  readonly #filters: readonly Filter[];
  readonly #subjects: readonly Subject[];
  readonly #entryBefore: (a: IndexEntry, b: IndexEntry) => boolean;
  /** The node object that the filters last evaluated, by ordinal. */
  readonly #filtered: Node[] = [];
  /** The entry of each node that passed the filters, by ordinal. */
  readonly #entries: (IndexEntry | undefined)[] = [];

  constructor(filters: readonly Filter[], subjects: readonly Subject[], order: Order) {
    const before = BEFORE[order];
    this.before = before;
    this.#entryBefore = (a, b) => before(a.rank, b.rank);
    this.#filters = filters;
    this.#subjects = subjects;
    this.root = this.#newDomain(undefined, '');
  }

  /** Applies the change of a node or its usage. The filters run only if the node itself has changed. */
  update(row: NodeRow): void {
    const { ordinal, node, usage } = row;
    const entry = this.#entries[ordinal];
    if (this.#filtered[ordinal] !== node) {
      this.#filtered[ordinal] = node;
      if (entry !== undefined) this.#remove(entry);
      this.#entries[ordinal] = passesAll(this.#filters, row) ? this.#add(row) : undefined;
    } else if (entry !== undefined && rerank(entry.rank, usage, 0)) {
      entry.domain.entries.changedAt(entry.position);
    }
  }

  /** Adds `count` to the total of each domain that contains the node, whether or not the node passes the filters. */
  addTo(totals: Map<Domain, number>, node: Node, count: number): void {
    let domain: Domain | undefined = this.root;
    for (const subject of this.#subjects) {
      domain = domain.children.get(subjectValue(subject, node));
      if (domain === undefined) return;
      totals.set(domain, (totals.get(domain) ?? 0) + count);
    }
  }

  /** A node without a preference's label belongs to the domain for the empty value. */
  #add(row: NodeRow): IndexEntry {
    let domain = this.root;
    for (const subject of this.#subjects) {
      const value = subjectValue(subject, row.node);
      domain = domain.children.get(value) ?? this.#newDomain(domain, value);
    }
    const entry = { row, rank: rankOf(row.node, row.usage, 0, false), domain, position: 0 };
    domain.entries.push(entry);
    return entry;
  }

  #remove(entry: IndexEntry): void {
    let { domain } = entry;
    domain.entries.removeAt(entry.position);
    while (domain.parent !== undefined && domain.entries.size + domain.children.size === 0) {
      domain.parent.children.delete(domain.value);
      domain = domain.parent;
    }
  }

  #newDomain(parent: Domain | undefined, value: string): Domain {
    const entries = new Heap([], this.#entryBefore, setPosition);
    const domain = { parent, value, children: new Map(), entries };
    parent?.children.set(value, domain);
    return domain;
  }
}

function setPosition(entry: IndexEntry, position: number): void {
  entry.position = position;
}

import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  type Constraint,
  parseConstraints,
  subjectValue,
} from '../../../shared/model/service/constraint.ts';
import { meets } from './node-state.ts';

/** Finds the nodes for constraints without a pass over all nodes for each service. */
export class NodeFinder {
  readonly #nodes: readonly Node[];
  /** The nodes by attribute, and then by its value. An attribute is indexed on first use. */
  readonly #indexes = new Map<string, ReadonlyMap<string, readonly Node[]>>();

  constructor(nodes: readonly Node[]) {
    this.#nodes = nodes;
  }

  /** Returns at least the nodes that meet the constraints. */
  candidates(constraints: readonly string[]): readonly Node[] {
    return parseConstraints(constraints)
      .filter(({ negated, subject }) => !negated && subject.kind !== 'node.ip')
      .map((constraint) => this.#withValue(constraint))
      .reduce((fewest, some) => (some.length < fewest.length ? some : fewest), this.#nodes);
  }

  /** Returns up to `count` nodes that meet the constraints. */
  first(count: number, constraints: readonly string[]): Node[] {
    return this.candidates(constraints)
      .values()
      .filter((node) => meets(constraints, node))
      .take(count)
      .toArray();
  }

  #withValue({ subject, value }: Constraint): readonly Node[] {
    const key = JSON.stringify(subject);
    const index =
      this.#indexes.get(key) ??
      Map.groupBy(this.#nodes, (node) => subjectValue(subject, node).toLowerCase());
    this.#indexes.set(key, index);
    const wanted = value.toLowerCase();
    if (subject.kind !== 'node.id') return index.get(wanted) ?? [];
    return [...new Set(wanted.split('|'))].flatMap((id) => index.get(id) ?? []);
  }
}

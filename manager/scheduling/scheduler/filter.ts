import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import type { PlacementRule, Reason } from '../../../shared/reasons/codes.ts';
import type { NodeUsage } from './usage.ts';

/** A node and its current usage, which is the input to a filter. */
export type NodeInfo = Readonly<{ node: Node; usage: NodeUsage }>;

/** One placement rule, created for a group of equivalent tasks. */
export interface Filter {
  /** Identifies the rule. Filters with equal keys return equal results and reasons for the same input. */
  readonly key: string;
  /** True if the result depends only on the node, and not on any tasks. */
  readonly isStatic: boolean;
  /** True if the result also depends on objects other than the node and its tasks, so that it cannot be cached. */
  readonly isVolatile?: boolean;
  /** True if placing a task of the group can make a node fail this filter after it has passed. */
  readonly changes: boolean;
  /** True if the rule does not apply to the node that has a task's volumes. */
  readonly yieldsToData?: boolean;
  /** True if the rule does not apply to the node that has a task's local volumes. */
  readonly yieldsToLocalData?: boolean;
  passes(seen: NodeInfo): boolean;
  /** Returns Swarm's reason for `count` nodes on which this was the first filter to fail. */
  explain(count: number): Reason;
  /** Returns a more detailed reason for one node that failed. */
  detail(seen: NodeInfo): Reason;
  /** Called after each placement. Implemented by filters for which a placement can make other nodes fail. */
  placed?(node: Node): void;
}

/** Returns the `explain` function of a filter. */
export function unmet(rule: PlacementRule, subject?: string): Filter['explain'] {
  return (nodes) => ({ code: 'rule-unmet', rule, nodes, ...(subject && { subject }) });
}

export function passesAll(filters: readonly Filter[], seen: NodeInfo): boolean {
  for (const filter of filters) if (!filter.passes(seen)) return false;
  return true;
}

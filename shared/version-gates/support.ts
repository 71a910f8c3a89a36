import { type Node, NodeRole } from '../gen/shoal/v1/objects.ts';
import { RETIRED_FEATURES } from './retired.ts';
import { type Feature, gatedFeatures, VERSION_GATES } from './table.ts';

/** Stands in for a stored description without a version, which then counts as too old. */
const FIRST_VERSION = '0.1.0';

export function shoalVersionOf({ description }: Pick<Node, 'description'>): string {
  return description?.shoalVersion ?? FIRST_VERSION;
}

/**
 * Reports whether a node that announces the feature names in `announced` supports the feature. Version numbers are
 * never compared.
 */
export function supports(announced: readonly string[] | undefined, feature: Feature): boolean {
  return announced?.includes(feature) ?? false;
}

/** Returns a node that has to be upgraded before the cluster can use the feature, or undefined if there is none. */
export function blockingNode(nodes: Iterable<Node>, feature: Feature): Node | undefined {
  const { requiresAllNodes = false } = VERSION_GATES[feature];
  for (const node of nodes) {
    // A worker without a description has never connected. Its features are checked when it connects.
    const isRequired = isManager(node) || (requiresAllNodes && node.description !== undefined);
    if (isRequired && !supports(node.description?.features, feature)) return node;
  }
  return undefined;
}

/** Returns the feature names that the API reports to clients. A node that has just joined and has no description is ignored. */
export function usableFeatures(nodes: Iterable<Node>): string[] {
  const described = [...nodes].filter(({ description }) => description !== undefined);
  const open = gatedFeatures().filter((feature) => blockingNode(described, feature) === undefined);
  return [...RETIRED_FEATURES, ...open];
}

/** Returns the error message for a node that does not support the feature. */
export function unsupportedMessage(node: Node, feature: Feature): string {
  const { title, since } = VERSION_GATES[feature];
  const reason =
    node.description === undefined
      ? `has not reported its version, and this feature requires Shoal ${since}; wait until it is ready, or remove it`
      : `runs Shoal ${shoalVersionOf(node)}, and this feature requires ${since}; upgrade it first`;
  return `cannot use ${title}: ${nameOf(node)} ${reason}`;
}

/** A demoted node counts as a manager until it has left the Raft group. */
function isManager({ spec, managerStatus }: Node): boolean {
  return spec?.role === NodeRole.MANAGER || managerStatus !== undefined;
}

function nameOf(node: Node): string {
  return `${isManager(node) ? 'manager' : 'node'} ${node.description?.hostname || node.id}`;
}

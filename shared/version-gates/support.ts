import { type Node, NodeRole } from '../gen/shoal/v1/objects.ts';
import { FEATURES, type Feature, type NetworkCapability, VERSION_GATES } from './table.ts';

/** The version of release faa161a, whose nodes report no version. */
const FIRST_VERSION = '0.1.0';

export function shoalVersionOf({ description }: Pick<Node, 'description'>): string {
  return description?.shoalVersion ?? FIRST_VERSION;
}

/**
 * Reports whether a node that announces the feature names in `announced` supports the feature. Version numbers are
 * never compared.
 */
export function supports(announced: readonly string[] | undefined, feature: Feature): boolean {
  const { impliedBy } = VERSION_GATES[feature];
  return announced?.some((name) => name === feature || name === impliedBy) ?? false;
}

/**
 * Returns a node that has to be upgraded before the cluster can use the feature, or undefined if there is none. The
 * leader is preferred, because a leader that predates feature names drops them from the descriptions of all nodes.
 */
export function blockingNode(nodes: Iterable<Node>, feature: Feature): Node | undefined {
  const { requiresAllNodes = false } = VERSION_GATES[feature];
  let first: Node | undefined;
  for (const node of nodes) {
    // A worker without a description has never connected. The scheduler checks the worker's features once it connects.
    const isRequired = isManager(node) || (requiresAllNodes && node.description !== undefined);
    if (!isRequired || supports(node.description?.features, feature)) continue;
    if (node.managerStatus?.leader) return node;
    first ??= node;
  }
  return first;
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

/** Returns the error message for the first capability in `needs` that the node lacks, or undefined if it has them all. */
export function missingCapability(
  node: Node,
  needs: readonly NetworkCapability[],
): string | undefined {
  const missing = needs.find((need) => !node.description?.networkFeatures.includes(need));
  const feature =
    missing && FEATURES.find((each) => VERSION_GATES[each].network?.capability === missing);
  if (feature === undefined) return undefined;
  const { title, network } = VERSION_GATES[feature];
  return network?.remedy !== undefined && supports(node.description?.features, feature)
    ? `cannot use ${title}: ${nameOf(node)} does not support them; ${network.remedy}`
    : unsupportedMessage(node, feature);
}

/** A demoted node counts as a manager until it has left the Raft group. */
function isManager({ spec, managerStatus }: Node): boolean {
  return spec?.role === NodeRole.MANAGER || managerStatus !== undefined;
}

function nameOf(node: Node): string {
  return `${isManager(node) ? 'manager' : 'node'} ${node.description?.hostname || node.id}`;
}

import { type Node, NodeRole } from '../../gen/shoal/v1/objects.ts';

/** Returns the host name or ID of a manager that does not support the feature, or undefined if all managers do. */
export function outdatedManager(nodes: Iterable<Node>, feature: string): string | undefined {
  for (const { id, spec, managerStatus, description } of nodes) {
    if (spec?.role !== NodeRole.MANAGER && managerStatus === undefined) continue;
    if (!description?.features.includes(feature)) return description?.hostname || id;
  }
  return undefined;
}

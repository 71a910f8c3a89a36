import type { NodeDescription } from '../../gen/shoal/v1/objects.ts';
import type { Conversion } from '../types.ts';

/** Returns a description without the fields that format 3 adds, or the same reference if it has none of them. */
export function withoutDataReports(description: NodeDescription): NodeDescription {
  const { written, fileServers } = description;
  if (written === undefined && fileServers === undefined) return description;
  return { ...description, written: undefined, fileServers: undefined };
}

/** Nodes report their written volumes and their file servers, which earlier formats cannot store. */
export const NODE_REPORTS: Conversion<'node'> = {
  table: 'node',
  convert: (node) => node,
  revert(node) {
    const description = node.description && withoutDataReports(node.description);
    return description === node.description ? node : { ...node, description };
  },
};

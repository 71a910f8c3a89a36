// Relates the description that a node has reported to the one in the store.
import type { NodeDescription } from '../../../shared/gen/shoal/v1/objects.ts';
import { withoutDataReports } from '../../../shared/migrations/format-3/node-reports.ts';
import type { ReadView } from '../../store/types.ts';

type Listed = Readonly<{ volumes: readonly Readonly<{ name: string; copyId: string }>[] }>;

/** Returns the part of a description that a store of the format keeps. A comparison with the rest would never succeed. */
export function storableDescription(description: NodeDescription, format: number): NodeDescription {
  return format < 3 ? withoutDataReports(description) : description;
}

/** Reports whether the store has every write to a volume that a node's description shows. */
export function hasStoredWrites(
  view: ReadView,
  nodeId: string,
  reported: NodeDescription | undefined,
): boolean {
  const stored = view.get('node', nodeId)?.description;
  if (reported === undefined || stored === undefined) return true;
  const { written, unwritten } = storableDescription(reported, view.format);
  return includes(stored.written, written) && includes(unwritten, stored.unwritten);
}

function includes(all: Listed | undefined, part: Listed | undefined): boolean {
  if (part === undefined) return true;
  const keys = new Set(all?.volumes.map(({ name, copyId }) => `${name} ${copyId}`));
  return part.volumes.every(({ name, copyId }) => keys.has(`${name} ${copyId}`));
}

// Interprets the states that the nodes have reported for the copies of a replicated volume.
import type { Node } from '../../gen/shoal/v1/objects.ts';
import type { Replication, ReplicationCopyState } from '../../gen/shoal/v1/replication.ts';
import { isDown } from '../node/down.ts';

/** DRBD's disk states. `Unconfigured` is a copy that its node is still creating or attaching. */
export const COPY_DISKS = [
  'Unconfigured',
  'Diskless',
  'Inconsistent',
  'Outdated',
  'Consistent',
  'UpToDate',
] as const;
/** `unreachable` is a link that has been `connecting` for longer than a connection takes. */
export const COPY_LINKS = ['connected', 'connecting', 'unreachable'] as const;

export type NodeLookup = (id: string) => Node | undefined;

/** Returns a copy's state, or undefined if it is unknown because the node is down or has not reported yet. */
export function copyStateOf(
  record: Replication,
  nodeId: string,
  nodeOf: NodeLookup,
): ReplicationCopyState | undefined {
  return isDown(nodeOf(nodeId)) ? undefined : record.states[nodeId];
}

/** Reports whether both nodes are up and have attached their copies, but cannot connect to each other. */
export function isLinkBlocked(record: Replication, nodeOf: NodeLookup): boolean {
  const { copies, extended } = record;
  if (copies.length < 2 || copies.some((id) => isDown(nodeOf(id)))) return false;
  const links = copies.map((id) => copyStateOf(record, id, nodeOf)?.link);
  // A copy that is not in `extended` can still be allocating its space, and connects only afterwards.
  return (
    copies.every((id) => extended.includes(id)) &&
    links.includes('unreachable') &&
    links.every((link) => link === undefined || link === 'unreachable')
  );
}

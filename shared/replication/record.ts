import type { Replication } from '../gen/shoal/v1/replication.ts';

/** Returns the node that holds the other copy. */
export function peerOf(record: Replication, nodeId: string): string | undefined {
  return record.copies.find((id) => id !== nodeId);
}

/** Reports whether the node's copy has every acknowledged write, provided that its own kernel reports `UpToDate`. */
export function isTrusted(record: Replication, nodeId: string | undefined): boolean {
  return nodeId !== undefined && !record.unverified && record.current.includes(nodeId);
}

/** Reports whether the node is allowed to promote its copy, or to continue without its peer. */
export function isWriter(record: Replication, nodeId: string): boolean {
  if (record.primary !== nodeId) return false;
  return record.formatted ? isTrusted(record, nodeId) : !record.unverified;
}

/** Reports whether the volume has two copies with every acknowledged write. */
export function isRedundant(record: Replication): boolean {
  return !record.unverified && record.current.length === 2;
}

/** Returns the size that a copy's device needs before it connects. DRBD refuses a peer that is too small. */
export function minimumSize({ deviceBytes = 0, capacityBytes }: Replication): number {
  return Math.max(deviceBytes, capacityBytes);
}

/** Returns the nodes that have data of the volume, and therefore have to receive its record. */
export function holdersOf(record: Replication): string[] {
  return [...record.copies, ...record.retired, ...record.obsolete];
}

export function without(nodeIds: readonly string[], nodeId: string): string[] {
  return nodeIds.filter((id) => id !== nodeId);
}

export function including(nodeIds: readonly string[], nodeId: string): string[] {
  return [...without(nodeIds, nodeId), nodeId];
}

import type { Volume } from '../../shared/gen/shoal/v1/objects.ts';

/** Returns why a node cannot claim a replicated volume, or undefined if it can. */
export function replicatedRefusal(volume: Volume, nodeId: string): string | undefined {
  const { replication, spec } = volume;
  if (replication?.current.includes(nodeId)) return undefined;
  return replication?.copies.includes(nodeId)
    ? `its copy of volume ${spec?.name} is not up to date`
    : `no copy of volume ${spec?.name}`;
}

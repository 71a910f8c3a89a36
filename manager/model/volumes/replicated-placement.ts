import type { Volume } from '../../../shared/gen/shoal/v1/objects.ts';

/** Returns why a node cannot claim a replicated volume, or undefined if it can. */
export function replicatedRefusal(volume: Volume, nodeId: string): string | undefined {
  const { replication, spec } = volume;
  if (!replication?.copies.includes(nodeId)) return `no copy of volume ${spec?.name}`;
  if (!replication.formatted) return `volume ${spec?.name} is being created`;
  if (replication.beforePromotion) return `a copy of volume ${spec?.name} is being promoted`;
  if (replication.unverified) {
    return `its copy of volume ${spec?.name} might lack acknowledged writes (see "shoal volume inspect ${spec?.name}")`;
  }
  if (replication.current.includes(nodeId)) return undefined;
  return `its copy of volume ${spec?.name} is not up to date`;
}

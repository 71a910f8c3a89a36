import type { VolumeHealth } from '../docker/api/volume-overview.ts';
import type { Volume, VolumeClaim } from '../gen/shoal/v1/objects.ts';
import type { Replication } from '../gen/shoal/v1/replication.ts';
import { isDown } from '../model/node/down.ts';
import { isLinkBlocked, type NodeLookup } from '../model/volume/copy-state.ts';

/** Classifies a cluster volume. Tasks can use a `degraded` volume, but not a `waiting` one. */
export function volumeHealth(
  { pendingDelete, problem, info, replication }: Volume,
  claims: readonly VolumeClaim[],
  nodeOf: NodeLookup,
): Readonly<{ health: VolumeHealth; message: string }> {
  if (pendingDelete) return { health: problem === '' ? 'removing' : 'waiting', message: problem };
  if (!(replication?.formatted ?? info !== undefined)) {
    return { health: problem === '' ? 'creating' : 'waiting', message: problem };
  }
  const ofCopies = replication && healthOfCopies(replication, nodeOf);
  if (ofCopies === 'waiting') return { health: ofCopies, message: problem };
  const stuck = claims.flatMap(({ nodeId, problem: why }) => {
    const node = nodeOf(nodeId);
    const reason =
      why || (isDown(node) ? 'the node is down, and still has the volume attached' : '');
    return reason === '' ? [] : [`${node?.description?.hostname || nodeId}: ${reason}`];
  });
  if (stuck.length > 0) {
    const health = stuck.length < claims.length ? 'degraded' : 'waiting';
    return { health, message: [problem, ...stuck].filter(Boolean).join('; ') };
  }
  const health = ofCopies ?? (problem === '' ? 'healthy' : 'degraded');
  return { health, message: problem.replace(/^degraded: /, '') };
}

function healthOfCopies(record: Replication, nodeOf: NodeLookup): VolumeHealth {
  const usable = record.current.filter((id) => !isDown(nodeOf(id)));
  const isPrimaryDown = record.primary !== '' && isDown(nodeOf(record.primary));
  if (record.unverified || record.beforePromotion || usable.length === 0 || isPrimaryDown)
    return 'waiting';
  const hasErrors = record.failed.length > 0 || Object.keys(record.errors).length > 0;
  return usable.length < 2 || hasErrors || isLinkBlocked(record, nodeOf) ? 'degraded' : 'healthy';
}

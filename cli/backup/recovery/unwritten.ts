import { unwrittenOn } from '../../../shared/model/volume/unwritten.ts';
import type { LostCluster } from './state.ts';
import type { PlannedVolume, VolumePlan } from './volume-plan.ts';

/**
 * Leaves out the volumes that held no data at the time of the cluster's backup, according to their nodes. Their tasks get
 * the shipped files again. A backup from that time or later is restored, because a task can have written in between.
 */
export function withoutUnwritten(
  plan: VolumePlan,
  { nodes, locations }: LostCluster,
  stateAtMs: number,
): VolumePlan {
  const isUnwritten = ({ name, kind, nodeId, backups }: PlannedVolume) => {
    if (kind !== 'local' || backups.some(({ atMs }) => atMs >= stateAtMs)) return false;
    const node = nodes.find(({ id }) => id === nodeId);
    const record = locations.find((one) => one.volume === name && one.nodeId === nodeId);
    return unwrittenOn(node, name, record?.copyId) !== undefined;
  };
  return { ...plan, volumes: plan.volumes.filter((volume) => !isUnwritten(volume)) };
}

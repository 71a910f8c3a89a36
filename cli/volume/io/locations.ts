import type { InfoJson } from '../../../shared/docker/api/engine.ts';
import { messageOf } from '../../../shared/errors.ts';
import { changeLocation, readLocations } from '../../../shared/project/resolve/volume-locations.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { warn } from '../../output/io/output.ts';

/**
 * Records that a node, by default the daemon's, now has the data of a local volume. Warns if services continue to use
 * another copy. The data is already in place, so a failure is a warning too.
 */
export async function recordCopy(engine: Engine, volume: string, node?: string): Promise<void> {
  const { Swarm, Name } = await engine.get<InfoJson>('/info');
  if (!Swarm.NodeID) return;
  const name = node ?? Name;
  const advice = `run "shoal volume use ${volume} ${name}"`;
  if (!Swarm.ControlAvailable) {
    warn(`to make services use this copy of volume ${volume}, ${advice} on a manager`);
    return;
  }
  try {
    const change = { Action: 'restored', Node: node ?? Swarm.NodeID } as const;
    const isRecorded = await repeat(async (isRetry) => {
      if ((await changeLocation(engine, volume, change)).length > 0) return true;
      // Tasks can have started on this copy since an attempt without a response.
      const records = isRetry ? await readLocations(engine, { volume }) : [];
      return records.some(({ NodeID, NodeName }) => [NodeID, NodeName].includes(change.Node));
    });
    if (isRecorded) return;
    warn(`running tasks use another copy of volume ${volume}: to switch to this one, ${advice}`);
  } catch (error) {
    warn(`cannot record the node of volume ${volume}: ${messageOf(error)}; ${advice}`);
  }
}

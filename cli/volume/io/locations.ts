import type { InfoJson } from '../../../shared/docker/api/engine.ts';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import { messageOf } from '../../../shared/errors.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { warn } from '../../output/io/output.ts';

const PATH = '/cluster/volume-locations';

export type LocationChange = Readonly<{
  Action: 'use' | 'restored' | 'empty' | 'move' | 'cancel';
  Node?: string | undefined;
  From?: string | undefined;
  AllowDowntime?: true | undefined;
}>;

/** Returns the managers' records of local volumes. A daemon of an earlier release has none. */
export async function readLocations(
  engine: Pick<Engine, 'get'>,
  filters: Readonly<{ volume?: string; node?: string }>,
): Promise<readonly VolumeLocationJson[]> {
  try {
    return await engine.get<VolumeLocationJson[]>(`${PATH}?${new URLSearchParams(filters)}`);
  } catch (error) {
    if (error instanceof EngineError && error.status === 404) return [];
    throw error;
  }
}

/** Returns the records that changed. */
export function changeLocation(
  engine: Engine,
  volume: string,
  change: LocationChange,
): Promise<readonly VolumeLocationJson[]> {
  return engine.post(`${PATH}/${encodeURIComponent(volume)}`, change);
}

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
    // Managers of an earlier release keep no records.
    if ((await readLocations(engine, { volume }).catch(() => undefined))?.length === 0) return;
    warn(`cannot record the node of volume ${volume}: ${messageOf(error)}; ${advice}`);
  }
}

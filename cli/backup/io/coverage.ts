import type { VolumeOverviewJson } from '../../../shared/docker/api/volume-overview.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Engine } from '../../engine/io/engine.ts';

/**
 * Returns the volumes of all nodes with their part in the backup schedule. The commands that show it have other results
 * too, so a failure is returned as a warning, without volumes and without `HostPaths`.
 */
export async function readCoverage(engine: Pick<Engine, 'get'>): Promise<VolumeOverviewJson> {
  try {
    return await engine.get<VolumeOverviewJson>('/cluster/volumes?backups=1&skipSizes=1');
  } catch (error) {
    const warning = `cannot determine which volumes are backed up: ${messageOf(error)}`;
    return { NodeID: '', Volumes: [], Warnings: [warning] };
  }
}

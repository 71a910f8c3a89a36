import type { LocalNodeStatus } from '../engine/types.ts';
import type { OtherDashboard } from './dispatch.ts';

/** Returns the dashboard URLs of the other managers, assuming that they use the same port. */
export function otherDashboards(
  { nodeId, remoteManagers }: Pick<LocalNodeStatus, 'nodeId' | 'remoteManagers'>,
  port: number,
): readonly OtherDashboard[] {
  return remoteManagers
    .filter((manager) => manager.nodeId !== nodeId)
    .map((manager) => ({
      nodeId: manager.nodeId,
      url: `https://${manager.address.replace(/:\d+$/, '')}:${port}`,
    }));
}

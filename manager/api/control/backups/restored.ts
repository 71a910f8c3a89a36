import {
  BackupStatus,
  type Cluster,
  NodeAvailability,
  NodeRole,
  NodeState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import type { ManagerStart } from '../../../../shared/process/manager-start.ts';
import { suspendedAddresses } from '../../../model/routes/floating-addresses.ts';
import { pauseRestoredSources } from '../../../model/services/git-sources.ts';
import { interruptReleases } from '../../../model/services/releases.ts';
import { createAction, updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import { ownManagerNode } from '../nodes/own-node.ts';

/**
 * Returns the first transaction of a cluster that was restored from a backup onto a new node. All nodes in the backup
 * become workers and are marked down until they reconnect. The operator removes the nodes that are lost, and their
 * tasks are replaced. The backup schedule, the DNS records, the floating addresses and deployments from Git are suspended, and releases and replacements in progress are ended.
 */
export function restoredObjects(
  view: ReadView,
  start: Pick<ManagerStart, 'nodeId' | 'advertiseAddress' | 'raftAdvertiseAddress'>,
  raftId: string,
  hostname: string,
): StoreAction[] {
  const actions: StoreAction[] = [];
  for (const { managerStatus: _, ...node } of view.all('node')) {
    const { spec, status } = node;
    const message = 'no heartbeat since the cluster was restored from a backup';
    actions.push(
      updateAction('node', {
        ...node,
        ...(spec && { spec: { ...spec, role: NodeRole.WORKER } }),
        status: { address: status?.address ?? '', state: NodeState.DOWN, message },
      }),
    );
  }
  const own = ownManagerNode(start, raftId, hostname, NodeAvailability.ACTIVE);
  return [
    ...actions,
    createAction('node', own),
    ...clusterActions(view),
    ...interruptReleases(view),
    ...pauseRestoredSources(view),
  ];
}

function clusterActions(view: ReadView): StoreAction[] {
  const cluster = view.cluster();
  if (cluster === undefined) return [];
  const suspended = suspendedBackups(cluster);
  const restored = { ...cluster, ...suspended, volumeReplacements: [], floating: [] };
  const spec = restored.spec && { ...restored.spec, ...suspendedAddresses(restored.spec) };
  // The original cluster can still be running, and would lose its visitors.
  if (spec?.dns?.provider) {
    const dns = restored.dns && { ...restored.dns, settingsKey: '' };
    const paused = { ...spec, dns: { ...spec.dns, suspended: true } };
    return [updateAction('cluster', { ...restored, dns, spec: paused })];
  }
  if (suspended === undefined && !spec?.floating && cluster.volumeReplacements.length === 0)
    return [];
  return [updateAction('cluster', { ...restored, spec })];
}

/**
 * The restored cluster has the id and the target of the original one, which can still be running. Its volumes are
 * empty, so its backups would displace the real ones.
 */
function suspendedBackups(cluster: Cluster): Pick<Cluster, 'spec' | 'backupStatus'> | undefined {
  const schedule = cluster.spec?.backupSchedule;
  if (cluster.spec === undefined || !schedule?.target) return undefined;
  const spec = { ...cluster.spec, backupSchedule: { ...schedule, suspended: true } };
  // A backup from "shoal backup now" contains its own request as unhandled.
  const backupStatus = BackupStatus.fromPartial({
    ...cluster.backupStatus,
    requests: schedule.requests,
  });
  return { spec, backupStatus };
}

import type { VolumeOverviewJson } from '../../../shared/docker/api/volume-overview.ts';
import { withCoverage, writableHostPaths } from '../../../shared/volumes/backup-coverage.ts';
import {
  collectReports,
  type NodeGet,
  type NodeReport,
} from '../../../shared/volumes/node-report.ts';
import {
  claimingNodes,
  type VolumeObjects,
  volumeOverview,
} from '../../../shared/volumes/overview.ts';
import { withReplacements } from '../../../shared/volumes/replaced-copies.ts';
import { withUnused } from '../../../shared/volumes/unused.ts';
import {
  readBackupFacts,
  readClusterVolumes,
  readVolumeLocations,
} from '../engine/cluster-volumes.ts';
import type { EngineDeps } from '../engine/deps.ts';
import { usesHosts } from '../engine/permissions.ts';
import { type Call, isTrue } from '../http/http.ts';
import { type TaskHosts, toRelayedCall } from '../relay/relayed-routes.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock' | 'membership' | 'volumes' | 'volumeUsage'> &
  Readonly<{ hosts: TaskHosts; hostname: string }>;

const NO_OBJECTS: VolumeObjects = { volumes: [], claims: [], nodes: [] };

/** Returns the volumes that the caller can see. A host that is not a manager returns only its own. */
export async function readVolumeOverview(
  deps: Deps,
  call: Call,
  clusterOnly: boolean,
): Promise<VolumeOverviewJson> {
  const { nodeId, localState } = deps.membership.localStatus();
  const found = await readClusterVolumes(deps, call);
  const objects = found ?? NO_OBJECTS;
  const hasOwn = usesHosts(call.caller) && !clusterOnly;
  const detail = hasOwn ? (isTrue(call.query.get('skipSizes')) ? 'names' : 'sizes') : 'mounted';
  const others = (hasOwn ? objects.nodes : claimingNodes(objects)).filter(
    ({ id }) => id !== nodeId,
  );
  const get: NodeGet = async (node, path, signal) => {
    const relayed = toRelayedCall(
      { ...call, query: new URLSearchParams(), signal },
      '',
      path,
      undefined,
    );
    const reply = await deps.hosts.send(node, relayed);
    if (reply.kind !== 'stream') throw new Error('the node returned no volumes');
    return reply;
  };
  const [report, reports, locations = [], backupFacts] = await Promise.all([
    deps.volumeUsage.report(detail),
    collectReports({ get, clock: deps.clock }, others, detail, call.signal),
    found !== undefined && hasOwn ? readVolumeLocations(deps, call) : [],
    found !== undefined && isTrue(call.query.get('backups'))
      ? readBackupFacts(deps, call)
      : undefined,
  ]);
  const own: NodeReport = { nodeId, hostname: deps.hostname, report };
  const { Volumes, Warnings, NodeWarnings } = volumeOverview(objects, [own, ...reports], locations);
  const isPartial = found === undefined && localState === 'active' && !clusterOnly;
  const notes = isPartial
    ? ['only the volumes of this host are listed: use a manager to list all']
    : [];
  const overview = {
    NodeID: nodeId,
    Volumes,
    Warnings: [...notes, ...Warnings],
    ...(NodeWarnings && { NodeWarnings }),
    ...(!usesHosts(call.caller) && { OmitsLocal: true as const }),
  };
  if (backupFacts === undefined) return overview;
  const rows = withCoverage(Volumes, { ...objects, ...backupFacts, locations, reports });
  const covered = withReplacements(rows, locations, [own, ...reports]);
  // A caller with a scope does not see all services, so a volume without its services can be in use.
  const marksUnused = isTrue(call.query.get('unused')) && call.caller.scope.length === 0;
  return {
    ...overview,
    Volumes: marksUnused ? withUnused(covered, objects.claims, [own, ...reports]) : covered,
    HostPaths: writableHostPaths(backupFacts.services),
  };
}

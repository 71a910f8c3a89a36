import type {
  CopyState,
  VolumeOverviewJson,
  VolumeRowJson,
} from '../docker/api/volume-overview.ts';
import {
  CopyStart,
  type Node,
  type Volume,
  type VolumeClaim,
  type VolumeLocation,
} from '../gen/shoal/v1/objects.ts';
import { isHostPath } from '../model/volume/bind-paths.ts';
import { isCurrentCopy, isLeftCopy } from '../model/volume/copy-records.ts';
import { volumeHealth } from './health.ts';
import type { HostVolume, MountedVolume, NodeReport } from './node-report.ts';
import { supersededCheck } from './retired-copies.ts';

export type VolumeObjects = Readonly<{
  volumes: readonly Volume[];
  claims: readonly VolumeClaim[];
  nodes: readonly Node[];
}>;

/** Returns the nodes that have a claim on one of the volumes. */
export function claimingNodes({ claims, nodes }: VolumeObjects): Node[] {
  const ids = new Set(claims.map(({ nodeId }) => nodeId));
  return nodes.filter(({ id }) => ids.has(id));
}

/** Combines cluster volumes with node reports. A mounted volume that is not in `volumes` is left out. */
export function volumeOverview(
  { volumes, claims, nodes }: VolumeObjects,
  reports: readonly NodeReport[],
  locations: readonly VolumeLocation[] = [],
): Omit<VolumeOverviewJson, 'NodeID'> {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const claimsOf = Map.groupBy(claims, ({ volumeId }) => volumeId);
  const usage = new Map(
    reports.flatMap(({ report }) => report?.mounted ?? []).map((one) => [one.id, one]),
  );
  const records = Map.groupBy(locations.filter(isCurrentCopy), ({ volume }) => volume);
  const left = new Set(
    locations.filter(isLeftCopy).map(({ volume, nodeId }) => `${volume} ${nodeId}`),
  );
  const isRetired = supersededCheck(locations);
  const silent = new Set(reports.filter(({ report }) => !report).map(({ nodeId }) => nodeId));
  const rows = [
    ...volumes.map((volume) =>
      clusterRow(volume, claimsOf.get(volume.id) ?? [], byId, usage.get(volume.id)),
    ),
    ...reports.flatMap((report) => hostRows(report, records, left, isRetired)),
    ...locations
      .filter((one) => (isCurrentCopy(one) || isLeftCopy(one)) && !isHostPath(one.volume))
      .filter(({ volume, nodeId }) => silent.has(nodeId) && !isRetired(volume, nodeId))
      .map(unreachableRow),
  ];
  const key = ({ Name, Nodes }: VolumeRowJson) => `${Name} ${Nodes[0]?.Hostname}`;
  const NodeWarnings = reports.flatMap(({ nodeId, hostname, report, problem }) =>
    (report?.warnings ?? [`cannot read its volumes: ${problem}`]).map((text) => ({
      NodeID: nodeId,
      Warning: `node ${hostname}: ${text}`,
    })),
  );
  return {
    Volumes: rows.sort((a, b) => (key(a) < key(b) ? -1 : 1)),
    Warnings: NodeWarnings.map(({ Warning }) => Warning),
    ...(NodeWarnings.length > 0 && { NodeWarnings }),
  };
}

function clusterRow(
  volume: Volume,
  claims: readonly VolumeClaim[],
  nodes: ReadonlyMap<string, Node>,
  usage: MountedVolume | undefined,
): VolumeRowJson {
  const { id, spec, info, replication } = volume;
  const { health, message } = volumeHealth(volume, claims, (nodeId) => nodes.get(nodeId));
  const place = (ID: string, Role: string) => ({
    ID,
    Hostname: nodes.get(ID)?.description?.hostname || ID,
    Role,
  });
  const SizeBytes = info?.capacityBytes || replication?.sizeBytes || usage?.sizeBytes;
  return {
    ID: id,
    Name: spec?.name ?? '',
    Driver: spec?.driver ?? '',
    Labels: spec?.labels ?? {},
    Nodes:
      replication?.copies.map((copy) =>
        place(copy, copy === replication.primary ? 'primary' : 'copy'),
      ) ?? claims.map(({ nodeId }) => place(nodeId, 'attached')),
    ...(SizeBytes ? { SizeBytes } : {}),
    ...(usage && { UsedBytes: usage.usedBytes, FreeBytes: usage.freeBytes }),
    Health: health,
    Message: message,
    ...(spec?.access?.block && { Block: true }),
  };
}

function hostRows(
  { nodeId, hostname, report }: NodeReport,
  records: ReadonlyMap<string, readonly VolumeLocation[]>,
  left: ReadonlySet<string>,
  isRetired: (volume: string, nodeId: string) => boolean,
): VolumeRowJson[] {
  return (report?.own ?? []).map(
    ({ name, driver, labels, usedBytes, problem, isOutdated, isExternal, isUnwritten }) => ({
      ID: '',
      Name: name,
      Driver: driver,
      Labels: labels,
      Nodes: [{ ID: nodeId, Hostname: hostname, Role: 'local' }],
      ...copyField(
        isRetired(name, nodeId)
          ? 'outdated'
          : copyState(nodeId, isOutdated, left.has(`${name} ${nodeId}`), records.get(name) ?? []),
      ),
      ...(isUnwritten && { Unwritten: true }),
      ...(usedBytes !== undefined && { UsedBytes: usedBytes }),
      Health: problem === '' ? 'healthy' : 'degraded',
      Message:
        problem || moveMessage(records.get(name)?.find((record) => record.nodeId === nodeId)),
      ...(isExternal && { External: true }),
    }),
  );
}

function moveMessage(record: VolumeLocation | undefined): string {
  const problem = record?.move?.problem;
  return problem ? `cannot move yet: ${problem}` : '';
}

function copyField(Copy: CopyState | undefined): Pick<VolumeRowJson, 'Copy'> {
  return Copy === undefined ? {} : { Copy };
}

function copyState(
  nodeId: string,
  isOutdated: HostVolume['isOutdated'],
  isLeft: boolean,
  records: readonly VolumeLocation[],
): CopyState | undefined {
  const own = records.find((record) => record.nodeId === nodeId);
  // A copy that an operator has chosen keeps its mark until a task uses it.
  if (own !== undefined && (!isOutdated || own.start === CopyStart.ADOPT)) return 'current';
  if (isOutdated) return 'outdated';
  if (isLeft) return 'left behind';
  return records.length === 0 ? undefined : 'not current';
}

/** Lists a copy with data on a node that did not respond, so that no other copy is taken for the only one. */
function unreachableRow(record: VolumeLocation): VolumeRowJson {
  const { volume, nodeId, nodeName } = record;
  return {
    ID: '',
    Name: volume,
    Driver: 'local',
    Labels: {},
    Nodes: [{ ID: nodeId, Hostname: nodeName, Role: 'local' }],
    Copy: isLeftCopy(record) ? 'left behind' : 'current',
    Health: 'waiting',
    Message: 'its node does not respond',
  };
}

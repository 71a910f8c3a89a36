// Decides which stored backups belong to the same data. Retention, `shoal backup ls` and recovery all use this rule.

import type { VolumeRowJson, VolumeSeriesJson } from '../docker/api/volume-overview.ts';
import { isAutoReplicated } from '../model/volume/auto-replication.ts';
import { dataKeyOf, type NamedBackup, nodeKeyOf } from './names.ts';

/** The fields of a volume's record. The dashboard imports this file, and the generated types need Node. */
type VolumeLocation = Readonly<{
  id: string;
  nodeId: string;
  /** Set if the copy is not current. */
  succession?: Readonly<{ currentId: string; untilMs: number; sinceMs: number }> | undefined;
  wasReplicated?: boolean | undefined;
}>;

/** The records of a volume's copies, by their state. */
type CopyRecords = Readonly<Record<'current' | 'left' | 'abandoned', readonly VolumeLocation[]>>;

/** The backups of the cluster's state or of one volume. */
export type Series = Readonly<{
  has(backup: NamedBackup): boolean;
  /** Reports whether a backup has data that a failover left behind. */
  isLeftBehind(backup: NamedBackup): boolean;
  /** Reports whether a backup is of a copy that replaced the data after a failover, until services returned to that data. */
  isGivenUp(backup: NamedBackup): boolean;
  /** Returns the last backup of each copy whose data no later backup continues. `backups` has the oldest first. */
  lastOfCopies(backups: readonly NamedBackup[]): NamedBackup[];
}>;

/**
 * Returns the series of a cluster volume, or without `volume`, that of the cluster's state. A volume of `x-replicate`
 * continues the series of the local volume that it was converted from.
 */
export function clusterSeries(
  clusterId: string,
  volume = '',
  labels?: VolumeRowJson['Labels'],
  sinceMs = Number.NEGATIVE_INFINITY,
): Series {
  const isOwn = ({ nodeKey, dataKey }: NamedBackup) =>
    nodeKey === '' || (isAutoReplicated(labels) && dataKey === dataKeyOf({ id: volume }));
  return {
    has: (one) =>
      one.clusterId === clusterId && one.volume === volume && one.atMs > sinceMs && isOwn(one),
    isLeftBehind: () => false,
    isGivenUp: () => false,
    lastOfCopies: () => [],
  };
}

/**
 * Returns the series of a local volume. A backup with a data key belongs to the record with that key. A backup without one
 * belongs to the volume on its node, or else to the volume that can have moved from there. Two backups with the same time
 * never have the same data. `stored` must include all backups of the volume's name.
 */
export function localSeries(
  clusterId: string,
  volume: string,
  described: VolumeSeriesJson,
  stored: readonly NamedBackup[],
): Series {
  const { NodeKey, DataKey, Follows, OtherNodeKeys, OtherDataKeys, LeftNodeKeys } = described;
  const isCandidate = (one: NamedBackup) => {
    if (one.clusterId !== clusterId || one.volume !== volume) return false;
    if (described.SinceMs !== undefined && one.atMs <= described.SinceMs) return false;
    if (one.nodeKey === '') return described.WasReplicated === true;
    if (one.dataKey === '')
      return one.nodeKey === NodeKey || (Follows && !OtherNodeKeys.includes(one.nodeKey));
    if (DataKey !== '') return one.dataKey === DataKey;
    // The volume has lost its record.
    return one.nodeKey === NodeKey && !OtherDataKeys.includes(one.dataKey);
  };
  const runs = [...Map.groupBy(stored.filter(isCandidate), ({ atMs }) => atMs).values()];
  const concurrent = runs.filter(({ length }) => length > 1).flat();
  const separateNodes = new Set(
    concurrent.filter(({ dataKey }) => !dataKey).map(({ nodeKey }) => nodeKey),
  );
  const keyedTimes = new Set(concurrent.filter(({ dataKey }) => dataKey).map(({ atMs }) => atMs));
  const isSeparate = ({ nodeKey, atMs }: NamedBackup) =>
    nodeKey === NodeKey ? keyedTimes.has(atMs) : separateNodes.has(nodeKey);
  return {
    has: (one) => isCandidate(one) && (one.dataKey !== '' || !isSeparate(one)),
    isLeftBehind: ({ nodeKey }) => LeftNodeKeys.includes(nodeKey),
    isGivenUp: ({ atMs }) =>
      described.Abandoned.some(
        ({ SinceMs, UntilMs }) => SinceMs && SinceMs < atMs && atMs <= UntilMs,
      ),
    lastOfCopies: (backups) => lastOfCopies(described, backups),
  };
}

/** Without a data key, nothing shows that the data of another node was moved here, unless its outdated copy still exists. */
function lastOfCopies(
  { NodeKey, MovedNodeKeys, Abandoned }: VolumeSeriesJson,
  backups: readonly NamedBackup[],
): NamedBackup[] {
  const lastByNode = new Map(backups.map((one) => [one.nodeKey, one]));
  const unexplained = [...lastByNode.values()].filter(
    ({ nodeKey, dataKey }) => dataKey === '' && !['', NodeKey, ...MovedNodeKeys].includes(nodeKey),
  );
  const abandoned = Abandoned.flatMap(
    (copy) =>
      backups.findLast((one) => one.nodeKey === copy.NodeKey && one.atMs <= copy.UntilMs) ?? [],
  );
  return [...unexplained, ...abandoned];
}

/** Describes the series of a node's copy from the records alone. `own` is the record of that copy, if it is current. */
export function recordedSeries(
  nodeId: string,
  own: VolumeLocation | undefined,
  { current, left, abandoned }: CopyRecords,
): VolumeSeriesJson {
  const isOwn = ({ succession }: VolumeLocation) => succession?.currentId === own?.id;
  return {
    NodeKey: nodeKeyOf(nodeId),
    DataKey: own ? dataKeyOf(own) : '',
    Follows: false,
    OtherNodeKeys: [],
    OtherDataKeys: current.filter((one) => one.id !== own?.id).map(dataKeyOf),
    LeftNodeKeys: left.filter(isOwn).map((one) => nodeKeyOf(one.nodeId)),
    ...(own?.wasReplicated && { WasReplicated: true }),
    MovedNodeKeys: [],
    Abandoned: abandoned.filter(isOwn).map((one) => ({
      NodeKey: nodeKeyOf(one.nodeId),
      UntilMs: one.succession?.untilMs ?? 0,
      ...(one.succession?.sinceMs ? { SinceMs: one.succession.sinceMs } : {}),
    })),
  };
}

/**
 * Describes the series of a local volume. `copies` are all volumes with its name.
 * `silentNodeIds` are the nodes that have not reported their volumes, and can therefore have another one with that name.
 */
export function describeSeries(
  row: VolumeRowJson,
  copies: readonly VolumeRowJson[],
  records: CopyRecords,
  silentNodeIds: readonly string[],
): VolumeSeriesJson {
  const nodeOf = ({ Nodes }: VolumeRowJson) => Nodes[0]?.ID ?? '';
  const { current } = records;
  const own =
    row.Copy === 'current' ? current.find(({ nodeId }) => nodeId === nodeOf(row)) : undefined;
  const others = copies.filter((one) => one !== row && one.ID === '');
  const separate = others.filter(({ Copy }) => Copy !== 'outdated');
  // Only the outdated source shows that a volume without a record has moved.
  const hasMoved = current.length === 0 && others.length > 0 && separate.length === 0;
  const series = recordedSeries(nodeOf(row), own, records);
  return {
    ...series,
    Follows: own ? current.length === 1 : hasMoved,
    OtherNodeKeys: [...separate.map(nodeOf), ...silentNodeIds]
      .map(nodeKeyOf)
      .filter((key) => !series.LeftNodeKeys.includes(key)),
    MovedNodeKeys: others
      .filter(({ Copy }) => Copy === 'outdated')
      .map(nodeOf)
      .map(nodeKeyOf),
  };
}

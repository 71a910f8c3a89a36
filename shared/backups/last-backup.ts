// Chooses the backup from which a copy of a local volume is restored. The managers and the client both use this rule.
import type { VolumeSeriesJson } from '../docker/api/volume-overview.ts';
import type { NamedBackup } from './names.ts';
import { localSeries } from './series.ts';

/** A name that the data had before `--keep-data`. `dataKey` is empty if it is unknown. */
export type FormerName = Readonly<{ volume: string; dataKey: string; nodeKeys: readonly string[] }>;

export type BackedUpCopy = Readonly<{
  volume: string;
  /** Undefined if only the backups under a former name can be identified. */
  series: VolumeSeriesJson | undefined;
  former?: readonly FormerName[];
}>;

/**
 * Returns the newest backup that has a copy's data. That excludes the data that a failover has left behind, and a replacement
 * that was given up. A backup under a former name counts only if the present name has none.
 */
export function lastBackupOf(
  { volume, series, former = [] }: BackedUpCopy,
  backups: readonly NamedBackup[],
): NamedBackup | undefined {
  const sorted = backups.toSorted((a, b) => a.atMs - b.atMs);
  const named = sorted.filter((one) => one.volume === volume);
  const own = series && localSeries(named[0]?.clusterId ?? '', volume, series, named);
  return (
    named.findLast((one) => own?.has(one) && !own.isLeftBehind(one) && !own.isGivenUp(one)) ??
    sorted.findLast((one) => former.some((name) => isOfFormer(one, name)))
  );
}

function isOfFormer(backup: NamedBackup, { volume, dataKey, nodeKeys }: FormerName): boolean {
  if (backup.volume !== volume) return false;
  return backup.dataKey !== '' && dataKey !== ''
    ? backup.dataKey === dataKey
    : nodeKeys.includes(backup.nodeKey);
}

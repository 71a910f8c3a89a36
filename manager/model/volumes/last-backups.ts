import { lastBackupOf } from '../../../shared/backups/last-backup.ts';
import { type NamedBackup, nodeKeyOf, parseBackupName } from '../../../shared/backups/names.ts';
import { recordedSeries } from '../../../shared/backups/series.ts';
import type { VolumeLocation } from '../../../shared/gen/shoal/v1/objects.ts';
import { recordsByState } from '../../../shared/model/volume/copy-records.ts';
import { formerVolumes } from '../../../shared/volumes/retired-copies.ts';
import type { ReadView } from '../../store/types.ts';
import { deletionOf } from './locations/deletions.ts';
import { identityOf } from './locations/identity.ts';

/** The backups by volume, for each stored list of names. Every volume's rules search that list. */
const parsedBackups = new WeakMap<
  readonly string[],
  ReadonlyMap<string | undefined, NamedBackup[]>
>();

/** Returns the last backup of a node's copy of a local volume in the schedule's target, also from before a rename. */
export function lastScheduledBackup(
  view: ReadView,
  { volume, nodeId }: Pick<VolumeLocation, 'volume' | 'nodeId'>,
): NamedBackup | undefined {
  if (!view.cluster()?.spec?.backupSchedule?.target) return undefined;
  const former = formerVolumes(identityOf(view, volume)).map(({ source, dataKey, nodeIds }) => ({
    volume: source,
    dataKey,
    nodeKeys: nodeIds.map(nodeKeyOf),
  }));
  const names = new Set([volume, ...former.map((one) => one.volume)]);
  const backups = [...names].flatMap((name) => lastBackupsNamed(view, name));
  if (backups.length === 0) return undefined;
  const records = recordsByState(view.byKey('location', 'name', volume));
  const own = records.current.find((one) => one.nodeId === nodeId);
  return lastBackupOf({ volume, series: recordedSeries(nodeId, own, records), former }, backups);
}

/** Returns the last backups of the volumes with this name, on any node. Those of a deleted volume are omitted. */
export function lastBackupsNamed(view: ReadView, volume: string): readonly NamedBackup[] {
  const names = view.cluster()?.backupStatus?.lastOfVolumes;
  if (names === undefined) return [];
  const byVolume =
    parsedBackups.get(names) ??
    Map.groupBy(
      names.flatMap((name) => parseBackupName(name) ?? []),
      (backup) => backup.volume,
    );
  parsedBackups.set(names, byVolume);
  const deletedAtMs = deletionOf(view, volume)?.atMs ?? Number.NEGATIVE_INFINITY;
  return (byVolume.get(volume) ?? []).filter(({ atMs }) => atMs > deletedAtMs);
}

/** Reports whether the backups are stored on a node, so that they do not protect against its loss. */
export function holdsBackups(view: ReadView, nodeId: string): boolean {
  const { spec, backupStatus } = view.cluster() ?? {};
  return Boolean(spec?.backupSchedule?.target) && backupStatus?.holderNodeId === nodeId;
}

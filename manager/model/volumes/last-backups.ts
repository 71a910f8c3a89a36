import {
  dataKeyOf,
  type NamedBackup,
  nodeKeyOf,
  parseBackupName,
} from '../../../shared/backups/names.ts';
import type { VolumeLocation } from '../../../shared/gen/shoal/v1/objects.ts';
import { formerVolumes } from '../../../shared/volumes/retired-copies.ts';
import type { ReadView } from '../../store/types.ts';
import { deletionOf } from './locations/deletions.ts';
import { identityOf } from './locations/identity.ts';

/** The backups by volume, for each stored list of names. Every volume's rules search that list. */
const parsedBackups = new WeakMap<
  readonly string[],
  ReadonlyMap<string | undefined, NamedBackup[]>
>();

/** Returns the last backup of a local volume's data in the schedule's target, also from before a rename. */
export function lastBackupOf(
  view: ReadView,
  location: Pick<VolumeLocation, 'id' | 'volume' | 'nodeId'>,
): NamedBackup | undefined {
  if (!view.cluster()?.spec?.backupSchedule?.target) return undefined;
  const isOfLocation = ({ volume, dataKey, nodeKey }: NamedBackup) =>
    volume === location.volume &&
    (dataKey === '' ? nodeKey === nodeKeyOf(location.nodeId) : dataKey === dataKeyOf(location));
  const former = formerVolumes(identityOf(view, location.volume));
  const isOfFormer = ({ volume, dataKey, nodeKey }: NamedBackup) =>
    former.some(
      (copy) =>
        copy.source === volume &&
        (dataKey === '' ? copy.nodeIds.map(nodeKeyOf).includes(nodeKey) : dataKey === copy.dataKey),
    );
  return [...new Set([location.volume, ...former.map(({ source }) => source)])]
    .flatMap((volume) => lastBackupsNamed(view, volume))
    .filter((one) => isOfLocation(one) || isOfFormer(one))
    .sort((a, b) => b.atMs - a.atMs)[0];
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

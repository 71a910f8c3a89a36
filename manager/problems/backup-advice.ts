// The backup commands that remedies name.
import {
  dataKeyOf,
  type NamedBackup,
  nodeKeyOf,
  parseBackupName,
} from '../../shared/backups/names.ts';
import { formatCompactDuration } from '../../shared/docker/duration.ts';
import { msToNs } from '../../shared/docker/units.ts';
import type { BackupSchedule, VolumeLocation } from '../../shared/gen/shoal/v1/objects.ts';
import { quote } from '../../shared/maintenance/shell.ts';
import { formerVolumes } from '../../shared/volumes/retired-copies.ts';
import { identityOf } from '../model/volumes/locations/identity.ts';
import type { ReadView } from '../store/types.ts';

const DAY_MS = 86_400_000;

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

/** Returns the last backups of the volumes with this name, on any node. */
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
  return byVolume.get(volume) ?? [];
}

/** Returns the command that adds all volumes to a schedule. It repeats the other settings, because it replaces them. */
export function allVolumesCommand(schedule: BackupSchedule): string {
  const { keepCount, keepForMs, volumes } = schedule;
  const flag = (name: string, value: string | number | undefined) =>
    value ? [`--${name}`, String(value)] : [];
  const words = [
    schedule.schedule,
    ...flag('to', schedule.target),
    ...flag('passphrase-secret', schedule.passphraseSecret),
    ...flag('endpoint', schedule.endpoint),
    ...flag('region', schedule.region),
    ...flag('credentials-secret', schedule.credentialsSecret),
    ...flag('profile', schedule.credentialsProfile),
    ...(schedule.virtualHosted ? ['--virtual-hosted'] : []),
    ...flag('ca-secret', schedule.caSecret),
    ...flag('time-zone', schedule.timeZone),
    ...flag('keep', keepCount),
    ...flag('keep-days', Math.ceil(keepForMs / DAY_MS)),
    ...flag('verify', schedule.verifySchedule),
    ...(volumes?.selected ?? []).flatMap((name) => flag('volume', name)),
    ...(volumes?.labeled ? ['--labeled-volumes'] : []),
    ...(volumes?.excluded ?? []).flatMap((name) => flag('exclude', name)),
    ...flag('max-pause', volumes?.maxPauseMs && formatCompactDuration(msToNs(volumes.maxPauseMs))),
    '--all-volumes',
  ];
  return `shoal backup schedule ${words.map(wordOf).join(' ')}`;
}

function wordOf(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : quote(text);
}

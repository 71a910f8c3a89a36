// Describes which data the backup schedule leaves out.
import { exclusionsOf } from '../../shared/backups/volume-selection.ts';
import type { BackupJson } from '../../shared/docker/api/backup.ts';
import type {
  Omission,
  VolumeOverviewJson,
  VolumeRowJson,
} from '../../shared/docker/api/volume-overview.ts';
import { printable } from '../../shared/text/text.ts';
import { ageText } from '../terminal/table.ts';

const MAX_LINES = 20;
/** These volumes have no data of their own. */
const HARMLESS: readonly Omission[] = ['unwritten', 'outdated'];

/** Returns a line for each volume and host path with data that the schedule does not back up. */
export function omittedLines({ Volumes, HostPaths = [] }: VolumeOverviewJson): string[] {
  const anonymous = Volumes.filter(({ Backup }) => Backup?.Omitted === 'anonymous').length;
  const volumes = Volumes.flatMap(({ Name, Users = [], Backup: { Omitted } = {} }) => {
    if (Omitted === undefined || Omitted === 'anonymous' || HARMLESS.includes(Omitted)) return [];
    const users = Users.map(({ Service, NameInFile }) => `${Service}:${NameInFile}`).join(', ');
    return [`volume ${Name}${users && ` (${users})`}: ${Omitted}`];
  });
  // A volume that exists on several nodes is listed once.
  const unique = [...new Set(volumes)];
  const more = unique.length - MAX_LINES;
  return [
    ...unique.slice(0, MAX_LINES),
    ...(more > 0 ? [`${more} more volumes: see "shoal volume ls"`] : []),
    ...HostPaths.map(
      ({ Service, NameInFile }) =>
        `host path ${NameInFile} (${Service}): only volumes can be backed up`,
    ),
    ...(anonymous > 0
      ? [`anonymous volumes (${anonymous}): only volumes with a name are selected`]
      : []),
  ].map(printable);
}

/** Returns the warnings for a schedule that was just set or run. */
export function coverageWarnings(
  { Volumes: settings }: BackupJson,
  overview: VolumeOverviewJson,
): string[] {
  const known = new Set(overview.Volumes.flatMap(exclusionsOf));
  const isUnselected = overview.Volumes.some(({ Backup }) => Backup?.Omitted === 'not selected');
  return [
    ...omittedLines(overview).map((line) => `not backed up: ${line}`),
    ...(isUnselected ? ['to back up all volumes, run "shoal backup schedule --all-volumes"'] : []),
    ...(settings?.Excluded ?? [])
      .filter((entry) => overview.Warnings.length === 0 && !known.has(entry))
      .map((entry) => printable(`--exclude ${entry} matches no volume: see "shoal volume ls"`)),
  ];
}

/** Formats the columns SERVICE, SOURCE and LAST BACKUP of `shoal volume ls`. */
export function coverageCells({ Users = [], Backup }: VolumeRowJson, nowMs: number): string[] {
  const { LastAtMs, Omitted } = Backup ?? {};
  const age = LastAtMs === undefined ? '' : `${ageText(Math.max(0, nowMs - LastAtMs))} ago`;
  const last = Omitted ? `${age || 'none'} (${Omitted})` : age || 'pending';
  return [
    Users.map(({ Service }) => Service).join(', ') || '-',
    [...new Set(Users.map(({ NameInFile }) => NameInFile))].join(', ') || '-',
    Backup === undefined ? '-' : last,
  ];
}

import { parseBackupName } from '../shared/backups/names.ts';
import { localSeries } from '../shared/backups/series.ts';
import { delayText } from '../shared/backups/status-lines.ts';
import type { Level } from '../shared/dashboard/tasks.ts';
import type { BackupJson } from '../shared/docker/api/backup.ts';
import type {
  Omission,
  VolumeOverviewJson,
  VolumeSeriesJson,
  VolumeUserJson,
} from '../shared/docker/api/volume-overview.ts';
import type {
  StoredBackupJson,
  VolumeReplacementJson,
} from '../shared/docker/api/volume-replacement.ts';
import { volumeTexts } from '../shared/volumes/row-text.ts';
import { sizeText } from './usage.ts';

/** A volume, or a host path in which a service stores data. */
export type BackupRow = Readonly<{
  key: string;
  name: string;
  /** The nodes that have the data, and the services that use it. */
  details: string;
  level: Level;
  /** Whether the schedule includes the data, or why it does not. */
  state: string;
  lastAtMs: number | undefined;
  /** Set for a local volume whose content a backup can replace. */
  target?: Restorable;
}>;

export type Restorable = Readonly<{
  volume: string;
  nodeId: string;
  nodeName: string;
  series: VolumeSeriesJson;
}>;

export type BackupResult = Readonly<{ isFailure: boolean; text: string }>;

const OMISSIONS: Readonly<Partial<Record<Omission, string>>> = {
  unwritten: 'it holds no data',
  outdated: 'an outdated copy',
  'left behind': 'left behind by a failover',
};

/** Returns a row for each volume and host path. `isReliable` is true if the last run is known to be current and complete. */
export function backupRows(
  { Volumes, HostPaths = [] }: VolumeOverviewJson,
  isReliable: boolean,
): BackupRow[] {
  const servicesOf = (users: readonly VolumeUserJson[] = []) =>
    users.map(({ Service }) => Service).join(', ');
  const volumes = Volumes.map((row): BackupRow => {
    const { Omitted, LastAtMs, Series: series } = row.Backup ?? {};
    const [node] = row.Nodes;
    const state = Omitted ? `left out: ${OMISSIONS[Omitted] ?? Omitted}` : 'in the schedule';
    return {
      key: row.ID || `${row.Nodes[0]?.ID}/${row.Name}`,
      name: row.Name,
      details: [volumeTexts(row).nodes, servicesOf(row.Users)].filter(Boolean).join(' · '),
      level: Omitted || !row.Backup ? 'off' : isReliable && LastAtMs !== undefined ? 'ok' : 'busy',
      state: row.Backup ? state : 'unknown',
      lastAtMs: LastAtMs,
      ...(row.ID === '' &&
        !row.External &&
        (row.Copy ?? 'current') === 'current' &&
        node &&
        series && {
          target: { volume: row.Name, nodeId: node.ID, nodeName: node.Hostname, series },
        }),
    };
  });
  const paths = [...Map.groupBy(HostPaths, ({ NameInFile }) => NameInFile)].map(
    ([path, users]): BackupRow => ({
      key: path,
      name: path,
      details: servicesOf(users),
      level: 'off',
      state: 'left out: a host path',
      lastAtMs: undefined,
    }),
  );
  return [...volumes, ...paths];
}

/** Returns the backups that have a volume's data, including those from before a move. Other nodes can have volumes of its name. */
export function ownBackups(
  { volume, series }: Restorable,
  stored: readonly StoredBackupJson[],
): StoredBackupJson[] {
  const named = stored.flatMap(({ Name }) => parseBackupName(Name) ?? []);
  const { has } = localSeries(named[0]?.clusterId ?? '', volume, series, named);
  const own = new Set(named.filter(has).map(({ name }) => name));
  return stored.filter(({ Name }) => own.has(Name));
}

/** Returns the result of the request for a backup with this number, or undefined while the request is open. */
export function resultOf(
  { Target, Status }: BackupJson,
  request: number,
): BackupResult | undefined {
  if (Target === '')
    return { isFailure: true, text: 'Backups were turned off before the result was known.' };
  if (Status.Requests < request) return undefined;
  if (Status.Error !== '') return { isFailure: true, text: `The backup failed: ${Status.Error}` };
  const volumes = Status.Volumes?.Stored ?? 0;
  const text = `Backed up the cluster state (${sizeText(Status.Bytes)}) and ${volumes} ${volumes === 1 ? 'volume' : 'volumes'} to ${Target}.`;
  return { isFailure: false, text };
}

/** Describes a backup that is requested or running. */
export function progressText(backup: BackupJson): string {
  return `The backup is ${delayText(backup) ?? (backup.Status.Run ? 'running…' : 'starting…')}`;
}

/** Describes a restore that is running or has ended. */
export function replacementNotice({
  Phase,
  Progress,
  Problem,
  Volumes,
}: VolumeReplacementJson): BackupResult {
  const names = Volumes.map(({ Volume }) => Volume).join(' ');
  if (Phase === 'failed')
    return { isFailure: true, text: `The restore failed, and changed nothing: ${Problem}` };
  const text =
    Phase === 'done'
      ? `Restored ${names}. To return to the previous content, run “shoal volume revert ${names}”.`
      : `Restoring ${names}: ${Progress}…`;
  return { isFailure: false, text };
}

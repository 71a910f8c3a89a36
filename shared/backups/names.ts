/** A file in a backup store. `bytes` is undefined if the store does not report it. */
export type StoredFile = Readonly<{ name: string; bytes: number | undefined }>;

const SUFFIX = '.backup';
/** A stored time that is further ahead than this shows that the clock was set back, and not that two hosts differ. */
export const MAX_SKEW_MS = 60_000;

/** Returns the backup name for a time, to the second. */
export function backupName(clusterId: string, forMs: number): string {
  const time = new Date(forMs)
    .toISOString()
    .replace(/\.\d+Z$/, 'Z')
    .replaceAll(/[-:]/g, '');
  return `${backupsOf(clusterId)}${time}${SUFFIX}`;
}

/** Returns the name prefix of a cluster's backups. */
export function backupsOf(clusterId: string): string {
  return `shoal-${clusterId}-`;
}

/** Returns the time in a backup's name, or undefined if it is not a scheduled backup of this cluster. */
export function timeOf(name: string, clusterId: string): number | undefined {
  const start = backupsOf(clusterId);
  if (!name.startsWith(start) || !name.endsWith(SUFFIX)) return undefined;
  const [, year, month, day, hour, minute, second] =
    /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/.exec(name.slice(start.length, -SUFFIX.length)) ??
    [];
  const atMs = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
  // Date.parse() accepts February 30 and 24:00, which would give one time several names.
  return !Number.isNaN(atMs) && backupName(clusterId, atMs) === name ? atMs : undefined;
}

/**
 * Returns the name of the series of a volume's backups, which takes the place of the cluster id in the functions above.
 * Local volumes of different nodes can have the same name, so their series includes the node.
 */
export function volumeSeries(
  clusterId: string,
  volume: string,
  node?: Readonly<{ ID: string; Hostname: string }>,
): string {
  const host =
    node && `@${node.Hostname.replace(/[^\w.-]/g, '_').slice(0, 40)}.${node.ID.slice(0, 8)}`;
  return `volume-${clusterId}-${volume}${host ?? ''}`;
}

/** `volume` is empty for a backup of the cluster's state, and `node` is empty unless the volume is local. */
export type NamedBackup = Readonly<{
  name: string;
  clusterId: string;
  volume: string;
  node: string;
  atMs: number;
}>;

/** Returns undefined if the file is not a scheduled backup. */
export function parseBackupName(name: string): NamedBackup | undefined {
  const series = seriesOf(name) ?? '';
  const atMs = timeOf(name, series);
  if (atMs === undefined) return undefined;
  const [, clusterId = series, volume = '', node = ''] =
    /^volume-([^-]+)-([^@]+)(?:@(.*)\.[^.]+)?$/.exec(series) ?? [];
  return { name, clusterId, volume, node, atMs };
}

/** Reports whether `name` is `other`, or an earlier backup of the same series. */
export function isSameOrEarlierBackup(name: string, other: string): boolean {
  const series = seriesOf(name);
  return name === other || (series !== undefined && series === seriesOf(other) && name < other);
}

/** Returns the cluster id or the `volumeSeries()` in the name of a backup. */
export function seriesOf(name: string): string | undefined {
  return /^shoal-(.+)-\d{8}T\d{6}Z\.backup$/.exec(name)?.[1];
}

const MAX_ACCEPTED = 200;

/** Adds a name to `BackupSchedule.accepted`, which holds one backup for each of the most recently accepted series. */
export function withAccepted(accepted: readonly string[], name: string): string[] {
  return [...accepted.filter((one) => seriesOf(one) !== seriesOf(name)), name].slice(-MAX_ACCEPTED);
}

/** Reports whether a backup has a future date. The backups after the correction of a clock have earlier dates. */
export function isFutureBackup({ atMs }: Pick<NamedBackup, 'atMs'>, nowMs: number): boolean {
  return atMs > nowMs + MAX_SKEW_MS;
}

/**
 * Returns the newest backup of each series. A series with both past and future dates gets the newest of each, because
 * either can have been written last.
 */
export function newestBackups(backups: readonly NamedBackup[], nowMs: number): NamedBackup[] {
  const oldestFirst = backups.toSorted((a, b) => a.atMs - b.atMs);
  const keyOf = (one: NamedBackup) => `${seriesOf(one.name)} ${isFutureBackup(one, nowMs)}`;
  return [...new Map(oldestFirst.map((one) => [keyOf(one), one])).values()];
}

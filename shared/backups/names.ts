const SUFFIX = '.backup';

/** Returns the backup name for a time, to the second. A retry gets the same name and replaces the earlier file. */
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
function timeOf(name: string, clusterId: string): number | undefined {
  const start = backupsOf(clusterId);
  if (!name.startsWith(start) || !name.endsWith(SUFFIX)) return undefined;
  const [, year, month, day, hour, minute, second] =
    /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/.exec(name.slice(start.length, -SUFFIX.length)) ??
    [];
  const atMs = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
  // Date.parse() accepts February 30 and 24:00, which would give one time several names.
  return !Number.isNaN(atMs) && backupName(clusterId, atMs) === name ? atMs : undefined;
}

/** Retention limits. 0 means no limit. */
export type Limits = Readonly<{ keepCount: number; keepForMs: number }>;

/**
 * Returns the backups of a cluster that exceed the limits, oldest first. `names` can have any order, duplicates and
 * unrelated files. The newest backup up to `latestMs` is always kept. Later backups are kept and not counted, so a
 * backup with a future date cannot displace a real one.
 */
export function expired(
  names: readonly string[],
  clusterId: string,
  { keepCount, keepForMs }: Limits,
  nowMs: number,
  latestMs = nowMs,
): string[] {
  return [...new Set(names)]
    .flatMap((name) => {
      const atMs = timeOf(name, clusterId);
      return atMs === undefined || atMs > latestMs ? [] : [{ name, atMs }];
    })
    .sort((a, b) => b.atMs - a.atMs)
    .filter(({ atMs }, place) => {
      const isTooMany = keepCount > 0 && place >= keepCount;
      return place > 0 && (isTooMany || (keepForMs > 0 && nowMs - atMs > keepForMs));
    })
    .map(({ name }) => name)
    .reverse();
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
  const [, series = ''] = /^shoal-(.+)-\d{8}T\d{6}Z\.backup$/.exec(name) ?? [];
  const atMs = timeOf(name, series);
  if (atMs === undefined) return undefined;
  const [, clusterId = series, volume = '', node = ''] =
    /^volume-([^-]+)-([^@]+)(?:@(.*)\.[^.]+)?$/.exec(series) ?? [];
  return { name, clusterId, volume, node, atMs };
}

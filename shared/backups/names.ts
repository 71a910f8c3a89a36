import { shortHash } from '../text/short-hash.ts';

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
 * Returns the stem of the names of a volume's backups, which takes the place of the cluster id in the functions above.
 * Local volumes of different nodes can have the same name, so the stem includes the node, and the `dataKeyOf()` of the
 * volume's record if it has one.
 */
export function volumeStem(
  clusterId: string,
  volume: string,
  node?: Readonly<{ ID: string; Hostname: string }>,
  dataKey = '',
): string {
  const host =
    node && `@${node.Hostname.replace(/[^\w.-]/g, '_').slice(0, 40)}.${nodeKeyOf(node.ID)}`;
  return `volume-${clusterId}-${volume}${host ?? ''}${dataKey && `@${dataKey}`}`;
}

/** Returns the name prefix of the backups of the local volumes with one name, on all nodes. */
export function localBackupsOf(clusterId: string, volume: string): string {
  return `shoal-${volumeStem(clusterId, volume)}@`;
}

/** Returns the part of a node's id that the names of backups contain. */
export function nodeKeyOf(nodeId: string): string {
  return nodeId.slice(0, 8);
}

/** Returns the key that identifies a local volume's data in the names of its backups, on whichever node it is. */
export function dataKeyOf(record: Readonly<{ id: string }>): string {
  return shortHash(record.id);
}

/**
 * `volume` is empty for a backup of the cluster's state. `node` and `nodeKey` are empty unless the volume is local.
 * `dataKey` is empty if the volume had no record, and in the backups of versions before 0.4.0.
 */
export type NamedBackup = Readonly<{
  name: string;
  clusterId: string;
  volume: string;
  node: string;
  nodeKey: string;
  dataKey: string;
  atMs: number;
}>;

/** Returns undefined if the file is not a scheduled backup. */
export function parseBackupName(name: string): NamedBackup | undefined {
  const stem = /^shoal-(.+)-\d{8}T\d{6}Z\.backup$/.exec(name)?.[1] ?? '';
  const atMs = timeOf(name, stem);
  if (atMs === undefined) return undefined;
  const [, clusterId = stem, volume = '', node = '', nodeKey = '', dataKey = ''] =
    /^volume-([^-]+)-([^@]+)(?:@([^@]*)\.([^.@]+)(?:@(\w+))?)?$/.exec(stem) ?? [];
  return { name, clusterId, volume, node, nodeKey, dataKey, atMs };
}

/** Reports whether `name` is `other`, or if their names show that it is an earlier backup of the same data. */
export function isSameOrEarlierBackup(name: string, other: string): boolean {
  const [one, later] = [parseBackupName(name), parseBackupName(other)];
  if (one === undefined || later === undefined) return name === other;
  return (
    name === other || (one.atMs < later.atMs && identitiesOf(later).includes(identitiesOf(one)[0]))
  );
}

/** Returns the identity of a backup's data, and the identity that it would have without a data key. */
function identitiesOf({ clusterId, volume, nodeKey, dataKey }: NamedBackup): [string, string] {
  const onNode = `${clusterId} ${volume} ${nodeKey}`;
  return [dataKey === '' ? onNode : `${clusterId} ${volume} @${dataKey}`, onNode];
}

const MAX_ACCEPTED = 200;

/** Adds a name to `BackupSchedule.accepted`, which holds one backup for each of the most recently accepted series. */
export function withAccepted(accepted: readonly string[], name: string): string[] {
  return [...accepted.filter((one) => !isSameOrEarlierBackup(one, name)), name].slice(
    -MAX_ACCEPTED,
  );
}

/** Reports whether a backup has a future date. The backups after the correction of a clock have earlier dates. */
export function isFutureBackup({ atMs }: Pick<NamedBackup, 'atMs'>, nowMs: number): boolean {
  return atMs > nowMs + MAX_SKEW_MS;
}

/**
 * Returns the newest backup of the state and of each volume, oldest first. Data with both past and future dates gets the
 * newest of each, because either can have been written last.
 */
export function newestBackups(backups: readonly NamedBackup[], nowMs: number): NamedBackup[] {
  const seen = new Set<string>();
  const isNewest = (one: NamedBackup) => {
    const [own, onNode] = identitiesOf(one);
    const era = isFutureBackup(one, nowMs);
    const isFirst = !seen.has(`${own} ${era}`);
    seen.add(`${own} ${era}`).add(`${onNode} ${era}`);
    return isFirst;
  };
  return backups
    .toSorted((a, b) => a.atMs - b.atMs)
    .reverse()
    .filter(isNewest)
    .reverse();
}

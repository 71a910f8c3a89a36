import {
  expiryOf,
  RETENTION_REASONS,
  type RetentionPolicy,
} from '../../../shared/backups/expiry.ts';
import {
  backupName,
  backupsOf,
  localBackupsOf,
  type NamedBackup,
  parseBackupName,
  type StoredFile,
  volumeStem,
} from '../../../shared/backups/names.ts';
import { clusterSeries, localSeries, type Series } from '../../../shared/backups/series.ts';
import type { VolumeRowJson } from '../../../shared/docker/api/volume-overview.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { isAutoReplicated } from '../../../shared/model/volume/auto-replication.ts';
import { type Attempt, storedByEarlierAttempt } from './attempt.ts';
import type { BackupStore } from './backup-store.ts';
import { removeExpired } from './retention.ts';

/** `error` is set if the files cannot be listed. */
type Listing = Readonly<{ files: readonly StoredFile[]; error?: unknown }>;

/** A series with the files that can belong to it. `id` is the stem of the names of its new backups. */
export type StoredSeries = Series & Listing & Readonly<{ id: string }>;

export type SeriesRun = Readonly<{
  files: BackupStore;
  attempt: Attempt;
  schedule: RetentionPolicy;
  /** Names of the backups that the verification found damaged. */
  damaged?: readonly string[] | undefined;
}>;

export type AddedBackup = Readonly<{
  name: string;
  atMs: number;
  bytes: number;
  hasShrunk: boolean;
  /** Removes the expired backups of the series. */
  prune(): Promise<void>;
}>;

/** Lists the backups of the cluster's state. */
export async function readSeries(
  store: BackupStore,
  clusterId: string,
  signal: AbortSignal,
): Promise<StoredSeries> {
  const listing = await list(store, backupsOf(clusterId), signal);
  return { ...clusterSeries(clusterId), ...listing, id: clusterId };
}

/** Lists the backups of a volume, including those from the nodes that it was on before. */
export async function readVolumeSeries(
  store: BackupStore,
  clusterId: string,
  { Name, Labels, Nodes, Backup }: VolumeRowJson,
  signal: AbortSignal,
): Promise<StoredSeries> {
  const local = Backup?.Series;
  const id = local
    ? volumeStem(clusterId, Name, Nodes[0], local.DataKey)
    : volumeStem(clusterId, Name);
  // The names of a converted volume's backups have both forms.
  const prefix =
    isAutoReplicated(Labels) || local?.WasReplicated
      ? `shoal-${volumeStem(clusterId, Name)}`
      : local
        ? localBackupsOf(clusterId, Name)
        : backupsOf(id);
  const listing = await list(store, prefix, signal);
  const series = local
    ? localSeries(clusterId, Name, local, backupsIn(listing))
    : clusterSeries(clusterId, Name, Labels, Backup?.SinceMs);
  return { ...series, ...listing, id };
}

/** Returns the backup of a series that an earlier attempt has stored for the same scheduled time. */
export function earlierBackup(attempt: Attempt, series: StoredSeries): NamedBackup | undefined {
  return storedByEarlierAttempt(attempt, backupsIn(series).filter(series.has));
}

/** Stores the attempt's backup of a series with `write`, unless an earlier attempt has stored it. */
export async function addBackup(
  { files, attempt, schedule, damaged }: SeriesRun,
  series: StoredSeries,
  write: (name: string) => Promise<Readonly<{ bytes: number; isEmpty: boolean }>>,
  log: Log,
  signal: AbortSignal,
): Promise<AddedBackup> {
  const earlier = earlierBackup(attempt, series);
  const storedMs = earlier?.atMs;
  const atMs = storedMs ?? attempt.nameMs;
  const name = earlier?.name ?? backupName(series.id, atMs);
  const { bytes, isEmpty } =
    storedMs === undefined
      ? await write(name)
      : { bytes: series.files.find((file) => file.name === name)?.bytes, isEmpty: false };
  log.info(storedMs === undefined ? 'backup created' : 'backup already stored', { name, bytes });
  const { verdicts, hasShrunk } = expiryOf(
    series,
    series.files,
    { name, bytes, isEmpty },
    schedule,
    damaged,
  );
  if (hasShrunk) log.warn('backup is suspiciously small, so the earlier ones are kept', { name });
  const prune = async () => {
    // The backup of an earlier attempt can be empty, so removals wait for the next run.
    if (storedMs !== undefined || (schedule.keepCount === 0 && schedule.keepForMs === 0)) return;
    try {
      if ('error' in series) throw series.error;
      const expired = verdicts.filter(({ isKept }) => !isKept);
      for (const { name, reason } of expired)
        log.info('backup has expired', { name, reason: RETENTION_REASONS[reason] });
      const { length: count } = await removeExpired(
        files,
        expired.map((one) => one.name),
        signal,
      );
      if (count > 0)
        log.info('cannot remove expired backups yet: the backup store has locked them', { count });
    } catch (error) {
      throw new Error(
        `backup ${name} was created, but older backups cannot be removed: ${messageOf(error)}`,
      );
    }
  };
  return { name, atMs, bytes: bytes ?? 0, hasShrunk, prune };
}

/** Never throws, because credentials that can only write must still be able to store a backup. */
function list(store: BackupStore, start: string, signal: AbortSignal): Promise<Listing> {
  return store.list(start, signal).then(
    (files) => ({ files }),
    (error: unknown) => ({ files: [], error }),
  );
}

function backupsIn({ files }: Listing): NamedBackup[] {
  return files.flatMap(({ name }) => parseBackupName(name) ?? []);
}

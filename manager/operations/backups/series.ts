import { backupName, backupsOf, type StoredFile } from '../../../shared/backups/names.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { type Attempt, storedByEarlierAttempt } from './attempt.ts';
import type { BackupStore } from './backup-store.ts';
import { expiryOf, type RetentionPolicy } from './expiry.ts';
import { removeExpired } from './retention.ts';

/** The stored backups of the cluster's state or of one volume. `error` is set if they cannot be listed. */
export type Series = Readonly<{ id: string; files: readonly StoredFile[]; error?: unknown }>;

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

/** Never throws, because credentials that can only write must still be able to store a backup. */
export function readSeries(store: BackupStore, id: string, signal: AbortSignal): Promise<Series> {
  return store.list(backupsOf(id), signal).then(
    (files) => ({ id, files }),
    (error: unknown) => ({ id, files: [], error }),
  );
}

/** Stores the attempt's backup of a series with `write`, unless an earlier attempt has stored it. */
export async function addBackup(
  { files, attempt, schedule, damaged }: SeriesRun,
  series: Series,
  write: (name: string) => Promise<Readonly<{ bytes: number; isEmpty: boolean }>>,
  log: Log,
  signal: AbortSignal,
): Promise<AddedBackup> {
  const storedMs = storedByEarlierAttempt(
    attempt,
    series.id,
    series.files.map(({ name }) => name),
  );
  const atMs = storedMs ?? attempt.nameMs;
  const name = backupName(series.id, atMs);
  const { bytes, isEmpty } =
    storedMs === undefined
      ? await write(name)
      : { bytes: series.files.find((file) => file.name === name)?.bytes, isEmpty: false };
  log.info(storedMs === undefined ? 'backup created' : 'backup already stored', { name, bytes });
  const { expired, hasShrunk } = expiryOf(
    series.files,
    { series: series.id, atMs, bytes, isEmpty },
    schedule,
    damaged,
  );
  if (hasShrunk) log.warn('backup is suspiciously small, so the earlier ones are kept', { name });
  const prune = async () => {
    // The backup of an earlier attempt can be empty, so removals wait for the next run.
    if (storedMs !== undefined || (schedule.keepCount === 0 && schedule.keepForMs === 0)) return;
    try {
      if ('error' in series) throw series.error;
      const { length: count } = await removeExpired(files, expired, signal);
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

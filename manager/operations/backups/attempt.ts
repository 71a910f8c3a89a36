import { backupName, MAX_SKEW_MS, type NamedBackup } from '../../../shared/backups/names.ts';
import type { BackupAttempt } from '../../../shared/gen/shoal/v1/objects.ts';

/** `continues` is set if an earlier attempt for the same scheduled time can have stored some of the backups. */
export type Attempt = BackupAttempt & Readonly<{ continues: boolean }>;

const NAME_STEP_MS = 1_000;

/** Returns the earliest time that the file names of a backup can have, if the backup is due at `forMs`. */
export function firstNameMs(forMs: number): number {
  return forMs - (forMs % NAME_STEP_MS);
}

/**
 * Chooses the time in the file names of a new attempt. It is later than that of the previous attempt, whose leader can
 * still be writing, and no stored backup of the cluster has it.
 */
export function nextAttempt(
  clusterId: string,
  due: Readonly<{ forMs: number; isScheduled: boolean }>,
  previous: BackupAttempt | undefined,
  stored: readonly string[],
): Attempt {
  const { forMs, isScheduled } = due;
  const continues = isScheduled && previous?.forMs === forMs;
  let nameMs = firstNameMs(forMs);
  // A previous attempt that is far ahead was made before the clock was set back.
  if (previous !== undefined && (continues || previous.nameMs <= forMs + MAX_SKEW_MS))
    nameMs = Math.max(nameMs, previous.nameMs + NAME_STEP_MS);
  const taken = new Set(stored);
  while (taken.has(backupName(clusterId, nameMs))) nameMs += NAME_STEP_MS;
  return { forMs, nameMs, continues };
}

/** Returns the backup that an earlier attempt has stored last for the same scheduled time. */
export function storedByEarlierAttempt(
  { forMs, nameMs, continues }: Attempt,
  stored: readonly NamedBackup[],
): NamedBackup | undefined {
  if (!continues) return undefined;
  return stored
    .toSorted((a, b) => b.atMs - a.atMs)
    .find(({ atMs }) => atMs > forMs - NAME_STEP_MS && atMs <= nameMs);
}

import { backupName, backupsOf, expired, type Limits } from '../../shared/backups/names.ts';
import type { BackupStore } from './backup-store.ts';

/** Deleting expired backups stops after this many failures, which bounds the time spent on an unreachable store. */
const MAX_FAILURES = 10;

/**
 * Removes the backups that exceed the limits, after the backup for `writtenForMs` was stored. That backup is kept even
 * if the store does not list it yet. Returns the backups that the store has locked; a later run removes them.
 * One failed deletion does not prevent the others, and the first error is thrown at the end.
 */
export async function applyRetention(
  store: Pick<BackupStore, 'list' | 'remove'>,
  run: Readonly<{ clusterId: string; limits: Limits; writtenForMs: number; nowMs: number }>,
  signal: AbortSignal,
): Promise<string[]> {
  const { clusterId, limits, writtenForMs, nowMs } = run;
  if (limits.keepCount === 0 && limits.keepForMs === 0) return [];
  const listed = await store.list(backupsOf(clusterId), signal);
  const names = [backupName(clusterId, writtenForMs), ...listed];
  const locked: string[] = [];
  const errors: unknown[] = [];
  for (const name of expired(names, clusterId, limits, nowMs, writtenForMs)) {
    signal.throwIfAborted();
    try {
      if ((await store.remove(name, signal)) === 'locked') locked.push(name);
    } catch (error) {
      if (errors.push(error) === MAX_FAILURES) break;
    }
  }
  if (errors.length > 0) throw errors[0];
  return locked;
}

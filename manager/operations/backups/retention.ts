import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import type { BackupStore } from './backup-store.ts';

/** Deleting expired backups stops after this many failures, which bounds the time spent on an unreachable store. */
const MAX_FAILURES = 10;

/**
 * Removes backups, and returns those that the store has locked, which a later run removes. One failed deletion does
 * not prevent the others, and the first error is thrown at the end.
 */
export async function removeExpired(
  store: Pick<BackupStore, 'remove'>,
  names: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const locked: string[] = [];
  const errors: unknown[] = [];
  for (const name of names) {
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

/** Completes the removals of a store that defers them. `name` is the backup that the run has created. */
export async function finishRemovals(
  store: BackupStore,
  name: string,
  log: Log,
  signal: AbortSignal,
): Promise<void> {
  try {
    if ((await store.finish?.(signal)) === 'locked')
      log.warn('cannot remove expired backups yet: the backup store refuses it, or is locked');
  } catch (error) {
    throw new Error(
      `backup ${name} was created, but older backups cannot be removed: ${messageOf(error)}`,
    );
  }
}

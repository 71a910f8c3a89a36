import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { removeDurably } from '../../../shared/io/disk-sync.ts';
import { type LogOwner, ownerOf } from '../node/node-start.ts';
import { DirectoryDisk } from './directory-disk.ts';
import { LogKeys } from './log-keys.ts';
import { NOTES_FILE, Notes } from './notes.ts';

/**
 * Reports whether `kek` unlocks the log in a directory, or, if `kek` is undefined, whether no key is needed. The log
 * may be in use. The result reflects the files on disk, not a key change that is waiting for free space.
 */
export function logOpens(directory: string, kek: Uint8Array | undefined): boolean {
  return LogKeys.open(new DirectoryDisk(directory), kek);
}

/** Returns the member that owns the log in a directory, or undefined if there is no log. Works on a locked log. */
export function readLogOwner(directory: string): LogOwner | undefined {
  return ownerOf(new Notes(new DirectoryDisk(directory)));
}

/** Empties the directory of a log. The notes are deleted last, so that they still bar the log's use after a crash. */
export async function deleteLog(directory: string): Promise<void> {
  const others = (await readdir(directory)).filter((name) => name !== NOTES_FILE);
  for (const name of [...others, NOTES_FILE]) await removeDurably(join(directory, name));
}

import { type LogOwner, ownerOf } from '../node/node-start.ts';
import { DirectoryDisk } from './directory-disk.ts';
import { LogKeys } from './log-keys.ts';
import { Notes } from './notes.ts';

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

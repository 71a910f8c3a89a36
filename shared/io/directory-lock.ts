import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ShoalError } from '../errors.ts';
import { isDiskFault } from '../reasons/disk-errors.ts';

/** The name of the lock file in a locked directory. */
export const DIRECTORY_LOCK = 'lock';
const RETRY_MS = 1_000;

/**
 * Locks a directory for this process and returns a function that unlocks it. Throws `failed-precondition` with the
 * message `inUse` if another process holds the lock. The lock file records the PID, the process start time and the
 * directory's inode, so it is void if the process has exited or the directory was copied.
 *
 * A full or read-only disk must not prevent startup. In that case, the function only checks that no other process holds
 * the lock, and writes the lock file as soon as the disk allows it.
 */
export function lockDirectory(directory: string, inUse: string): () => void {
  let unlock = lockIfWritable(directory, inUse);
  if (unlock !== undefined) return unlock;
  const timer = setInterval(() => {
    if (isLocked(directory)) return;
    unlock = lockIfWritable(directory, inUse);
    if (unlock !== undefined) clearInterval(timer);
  }, RETRY_MS).unref();
  return () => {
    clearInterval(timer);
    unlock?.();
  };
}

function lockIfWritable(directory: string, inUse: string): (() => void) | undefined {
  try {
    return takeLock(directory, inUse);
  } catch (error) {
    if (!isDiskFault(error)) throw error;
    if (isLocked(directory)) throw new ShoalError('failed-precondition', inUse);
    return undefined;
  }
}

function removeLock(path: string): void {
  try {
    rmSync(path, { force: true });
  } catch (error) {
    // A lock file that cannot be removed has no effect after this process has exited.
    if (!isDiskFault(error)) throw error;
  }
}

function takeLock(directory: string, inUse: string): () => void {
  const path = join(directory, DIRECTORY_LOCK);
  const { ino } = statSync(directory);
  const ownRecord = `${process.pid} ${startOf(process.pid)} ${ino}\n`;
  for (let attempt = 0; attempt < 2; attempt++) {
    try {
      writeFileSync(path, ownRecord, { flag: 'wx', mode: 0o600 });
      return () => removeLock(path);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    }
    if (holderOf(path, ino) !== undefined) break;
    rmSync(path, { force: true });
  }
  throw new ShoalError('failed-precondition', inUse);
}

/** Reports whether a running process holds the lock on the directory. */
export function isLocked(directory: string): boolean {
  return lockHolder(directory) !== undefined;
}

/** Returns the PID and start time of the running process that holds the lock on the directory. */
export function lockHolder(directory: string): string | undefined {
  try {
    return holderOf(join(directory, DIRECTORY_LOCK), statSync(directory).ino);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}

function holderOf(path: string, ino: number): string | undefined {
  const [pid = '', start = '', inode = ''] = readFileSync(path, 'utf8').trim().split(' ');
  return Number(inode) === ino && startOf(Number(pid)) === start ? `${pid} ${start}` : undefined;
}

/** Returns the start time of a process, or an empty string if the process does not exist or is a zombie. */
function startOf(pid: number): string {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The command name in parentheses can contain spaces. After it, the state is the 1st field and the start time is
    // the 20th.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return fields[0] === 'Z' ? '' : (fields[19] ?? '');
  } catch {
    return '';
  }
}

import { renameSync, rmSync, writeFileSync } from 'node:fs';
import { type FileHandle, open, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { KeyedLock } from '../async/keyed-lock.ts';
import { syncDirectory } from './disk-sync.ts';

type Writer<T> = (file: FileHandle) => Promise<T>;

/** Matches the names of temporary files, which a crash can leave behind. */
const TEMPORARY = /\.(tmp|new)$/;

/** Serializes the writes of each path. */
const writes = new KeyedLock();
/** Temporary files that this process is writing. */
const unfinished = new Set<string>();
let count = 0;

/**
 * Creates or replaces a file of mode 0600, atomically and durably. After a crash or a power loss the file has its old or its new
 * content, and once the promise resolves it has the new content. Calls for one path take effect in the order in which they were
 * made. A failed call leaves no temporary file. `content` can be a function that writes the file; its result is returned.
 */
export async function replaceFile<T = void>(
  path: string,
  content: string | Uint8Array | Writer<T>,
): Promise<T> {
  const write =
    typeof content === 'function'
      ? content
      : (file: FileHandle) => file.writeFile(content) as Promise<T>;
  const result = await writes.run(path, () => writeAndPublish(path, write));
  await syncDirectory(dirname(path));
  return result;
}

/**
 * Replaces a file atomically, but does not sync it to disk. The file survives a crash of this process. After a power
 * loss it can be stale, empty or missing, so use this function only for files that are optional or that Shoal
 * recreates.
 */
export function replaceFileSync(path: string, content: string | Uint8Array): void {
  const temporary = temporaryPath(path);
  try {
    writeFileSync(temporary, content, { mode: 0o600 });
    renameSync(temporary, path);
  } catch (error) {
    rmSync(temporary, { force: true });
    throw error;
  }
}

/** Reports whether a file name belongs to an unfinished write. */
export function isTemporaryFile(name: string): boolean {
  return TEMPORARY.test(name);
}

/** Removes the temporary files that a crashed process left in a directory. Call it before anything is written there. */
export async function removeTemporaryFiles(directory: string): Promise<void> {
  const names = await readdir(directory).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
    return [];
  });
  for (const name of names.filter(isTemporaryFile)) await rm(join(directory, name));
}

/** Removes the temporary files of the writes in progress. Call it just before the process exits. */
export function abandonWrites(): void {
  for (const path of unfinished) rmSync(path, { force: true });
}

async function writeAndPublish<T>(path: string, write: Writer<T>): Promise<T> {
  const temporary = temporaryPath(path);
  unfinished.add(temporary);
  try {
    await using file = await open(temporary, 'wx', 0o600);
    const result = await write(file);
    await file.sync();
    await rename(temporary, path);
    return result;
  } catch (error) {
    // Report the write error, and ignore a failure to remove the temporary file. On a read-only disk, the removal fails
    // too.
    await Promise.allSettled([rm(temporary, { force: true })]);
    throw error;
  } finally {
    unfinished.delete(temporary);
  }
}

/** Process IDs repeat after a reboot, so the name also contains the start time of the process. */
export function temporaryPath(path: string): string {
  count += 1;
  return `${path}.${process.pid}-${Math.trunc(performance.timeOrigin).toString(36)}-${count}.tmp`;
}

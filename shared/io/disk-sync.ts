import { mkdir, open, readdir, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { SyncBatches } from '../async/sync-batches.ts';

const directories = new SyncBatches();

/** Makes the creations, renames and removals in a directory survive a power loss. Concurrent calls share one `fsync`. */
export function syncDirectory(path: string): Promise<void> {
  // The client also runs on Windows, which cannot sync a directory.
  if (process.platform === 'win32') return Promise.resolve();
  return directories.run(path, async () => {
    await using directory = await open(path, 'r');
    await directory.sync().catch((error: NodeJS.ErrnoException) => {
      // Some network and FUSE file systems cannot sync a directory.
      if (error.code !== 'EINVAL' && error.code !== 'ENOTSUP') throw error;
    });
  });
}

/** Creates a directory and its missing parents so that they survive a power loss. */
export async function createDirectory(path: string, mode = 0o777): Promise<void> {
  const first = await mkdir(path, { recursive: true, mode });
  if (first === undefined) return;
  const parents: string[] = [];
  for (let each = resolve(path); each.length >= resolve(first).length; each = dirname(each)) {
    parents.push(dirname(each));
  }
  await Promise.all(parents.map(syncDirectory));
}

/** Removes a file or a directory tree so that it does not return after a power loss. A missing path is not an error. */
export async function removeDurably(path: string): Promise<void> {
  await rm(path, { recursive: true, force: true });
  await syncDirectory(dirname(path)).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
  });
}

/** Like `removeDurably`, but empties a mount point in the tree, such as a separate disk, instead of failing on it. */
export async function clearDurably(path: string): Promise<void> {
  await removeDurably(path).catch(async (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EBUSY') throw error;
    for (const name of await readdir(path)) await clearDurably(join(path, name));
  });
}

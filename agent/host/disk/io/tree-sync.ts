import { constants } from 'node:fs';
import { open, opendir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { SyncBatches } from '../../../../shared/async/sync-batches.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { canHang } from '../../../../shared/io/file-systems.ts';
import { runCheckedOnPath } from '../../../../shared/io/run-on-path.ts';
import { lookUpPath } from '../../../../shared/io/user-paths.ts';

/**
 * For a tree with up to this many entries, one `fsync` per entry is faster than `syncfs`, which also waits for the
 * writes of all containers.
 */
const SMALL_TREE_ENTRIES = 64;
const SYNC_TIMEOUT_MS = 600_000;

const fileSystems = new SyncBatches();

/** Makes a directory and everything below it survive a power loss. Nothing may change the tree during the call. */
export async function syncTree(root: string): Promise<void> {
  const paths = await listSmallTree(root);
  if (paths === undefined) return syncFileSystem(root);
  await Promise.all(
    paths.map(async (path) => {
      await using file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW);
      await file.sync();
    }),
  );
}

/** Makes all writes to the file system that contains `path` survive a power loss. Concurrent calls share one `syncfs`. */
export async function syncFileSystem(path: string): Promise<void> {
  const found = await stat(path);
  // Opening a device or a socket could fail or have side effects.
  const directory = found.isDirectory() ? path : dirname(path);
  await fileSystems.run(String(found.dev), () => runSync(directory));
}

/** Like `syncFileSystem`, for a path that can hang. A missing path is not an error. */
export async function syncUserPath(path: string): Promise<void> {
  const found = await lookUpPath(path);
  if (found === undefined) return;
  const directory = found.isDirectory ? path : dirname(found.real);
  await (canHang(directory) ? runSync(directory) : syncFileSystem(directory));
}

async function runSync(directory: string): Promise<void> {
  try {
    // Node has no binding for syncfs.
    await runCheckedOnPath(directory, 'sync', ['-f', directory], { timeoutMs: SYNC_TIMEOUT_MS });
  } catch (error) {
    const message = `cannot write ${directory} to disk: ${messageOf(error)}`;
    throw new ShoalError('internal', message, { cause: error });
  }
}

/** Returns the directories and regular files of a tree, or undefined if it is large or has names that are not UTF-8. */
async function listSmallTree(root: string): Promise<string[] | undefined> {
  const directories = [root];
  const files: string[] = [];
  let entries = 0;
  for (const directory of directories) {
    for await (const entry of await opendir(directory)) {
      entries += 1;
      if (entries > SMALL_TREE_ENTRIES || entry.name.includes('\ufffd')) return undefined;
      const path = join(directory, entry.name);
      // Treat a tree with very long paths as large, because its paths could exceed PATH_MAX.
      if (path.length > 1_000) return undefined;
      if (entry.isDirectory()) directories.push(path);
      else if (entry.isFile()) files.push(path);
    }
  }
  return [...directories, ...files];
}

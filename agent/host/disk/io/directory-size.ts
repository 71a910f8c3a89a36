import type { Stats } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';

/** The unit of `Stats.blocks`, regardless of the file system's block size. */
const BLOCK_BYTES = 512;

/** Returns the sum of the lengths of the regular files below a directory. */
export async function apparentBytes(directory: string): Promise<number> {
  let total = 0;
  for await (const { size } of filesIn(directory)) total += size;
  return total;
}

/** Returns the disk usage of the regular files below a directory. Holes are not counted, and hard links count once. */
export async function allocatedBytes(directory: string): Promise<number> {
  const counted = new Set<number>();
  let total = 0;
  for await (const { ino, nlink, blocks } of filesIn(directory)) {
    if (counted.has(ino)) continue;
    if (nlink > 1) counted.add(ino);
    total += blocks * BLOCK_BYTES;
  }
  return total;
}

async function* filesIn(directory: string): AsyncGenerator<Stats> {
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const stats = await lstat(join(entry.parentPath, entry.name)).catch(
      (error: NodeJS.ErrnoException) => {
        // A running container can remove the file in the meantime.
        if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return undefined;
        throw error;
      },
    );
    if (stats !== undefined) yield stats;
  }
}

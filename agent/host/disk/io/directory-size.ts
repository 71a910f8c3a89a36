import type { Stats } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { hangableMountsIn } from '../../../../shared/io/file-systems.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import { runCheckedOnPath } from '../../../../shared/io/run-on-path.ts';
import { PROBE_TIMEOUT_MS, requireTreeResponding } from '../../../../shared/io/user-paths.ts';

/** The unit of `Stats.blocks`, regardless of the file system's block size. */
const BLOCK_BYTES = 512;
const FIND_TIMEOUT_MS = 600_000;

type FileSize = Pick<Stats, 'ino' | 'nlink' | 'blocks' | 'size'>;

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

async function* filesIn(directory: string): AsyncGenerator<FileSize> {
  if (hangableMountsIn(directory).length > 0) return yield* await findFiles(directory);
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    // A running container can remove the file in the meantime.
    const stats = await lstat(join(entry.parentPath, entry.name)).catch(ifNotFound(undefined));
    if (stats !== undefined) yield stats;
  }
}

/** Lists the files in a child process. Throws `UnresponsivePathError` within seconds if a file system hangs. */
async function findFiles(directory: string): Promise<FileSize[]> {
  await requireTreeResponding(directory, { timeoutMs: PROBE_TIMEOUT_MS });
  const args = ['-H', directory, '-ignore_readdir_race', '-type', 'f', '-printf', '%i %n %b %s\\n'];
  const stdout = await runCheckedOnPath(directory, 'find', args, { timeoutMs: FIND_TIMEOUT_MS });
  return stdout
    .split('\n')
    .slice(0, -1)
    .map((line) => {
      const [ino = 0, nlink = 0, blocks = 0, size = 0] = line.split(' ').map(Number);
      return { ino, nlink, blocks, size };
    });
}

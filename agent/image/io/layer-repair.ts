import { createHash } from 'node:crypto';
import { createReadStream, type Stats } from 'node:fs';
import { lstat, mkdir, readdir, rename, rm, utimes } from 'node:fs/promises';
import { runChecked } from '../../../shared/io/run-program.ts';

const DU_TIMEOUT_MS = 600_000;
const SLASH = Buffer.from('/');

/**
 * Reports whether a layer's directory occupies less disk space than containerd measured when the layer was committed.
 * Layers are immutable, so a smaller size means that files or their content were lost. Recreates the directory if it is
 * missing.
 */
export async function hasShrunk(directory: string, committedBytes: number): Promise<boolean> {
  if ((await mkdir(directory, { recursive: true, mode: 0o755 })) !== undefined) return true;
  const stdout = await runChecked('du', ['-sk', directory], {
    timeoutMs: DU_TIMEOUT_MS,
  });
  return Number.parseInt(stdout, 10) * 1024 < committedBytes;
}

/**
 * Repairs the directory `damaged` from the newly extracted copy `fresh`, by moving over each entry that is missing or
 * different. Other entries are left alone, because containers may have the layer mounted. Symbolic links are never
 * followed. Paths are buffers because names need not be UTF-8.
 */
export async function restoreFiles(fresh: Buffer, damaged: Buffer): Promise<void> {
  const { atimeMs, mtimeMs } = await lstat(fresh);
  let hasChanged = false;
  for (const name of await readdir(fresh, { encoding: 'buffer' })) {
    const from = Buffer.concat([fresh, SLASH, name]);
    const to = Buffer.concat([damaged, SLASH, name]);
    const wanted = await lstat(from);
    const found = await lstat(to).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error;
    });
    if (wanted.isDirectory() && found?.isDirectory()) await restoreFiles(from, to);
    else if (
      !found ||
      !sameAttributes(wanted, found) ||
      (wanted.isFile() && !(await sameContent(from, to)))
    ) {
      if (found?.isDirectory() || wanted.isDirectory())
        await rm(to, { recursive: true, force: true });
      await rename(from, to);
      hasChanged = true;
    }
  }
  if (hasChanged) await utimes(damaged, atimeMs / 1_000, mtimeMs / 1_000);
}

function sameAttributes(a: Stats, b: Stats): boolean {
  return a.mode === b.mode && a.uid === b.uid && a.gid === b.gid && a.size === b.size;
}

async function sameContent(a: Buffer, b: Buffer): Promise<boolean> {
  return (await digestOf(a)) === (await digestOf(b));
}

async function digestOf(path: Buffer): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path)) hash.update(chunk);
  return hash.digest('hex');
}

import { rm } from 'node:fs/promises';
import { resolve } from 'node:path';
import { runChecked } from '../../../../shared/io/run-program.ts';

const TIMEOUT_MS = 3_600_000;

/** Removes a tree that a container has written. Node cannot reach paths beyond PATH_MAX, but `find` can. */
export async function removeTree(path: string): Promise<void> {
  try {
    await rm(path, { recursive: true, force: true });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENAMETOOLONG') throw error;
    // The `rm` of uutils 0.8 ignores --one-file-system.
    await runChecked('find', [resolve(path), '-xdev', '-delete'], { timeoutMs: TIMEOUT_MS });
  }
}

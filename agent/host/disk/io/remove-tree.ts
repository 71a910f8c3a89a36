import { rm } from 'node:fs/promises';
import { runChecked } from '../../../../shared/io/run-program.ts';

const TIMEOUT_MS = 3_600_000;

/** Removes a tree that a container has written. Node cannot reach paths beyond PATH_MAX, but `rm` can. */
export async function removeTree(path: string): Promise<void> {
  try {
    await rm(path, { recursive: true, force: true });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENAMETOOLONG') throw error;
    await runChecked('rm', ['-rf', '--one-file-system', '--', path], { timeoutMs: TIMEOUT_MS });
  }
}

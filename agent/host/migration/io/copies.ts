import { readdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { removeDurably } from '../../../../shared/io/disk-sync.ts';

const SUFFIX = '.format-';

/** Returns the path at which a migration keeps the content that a file had in the given format. */
export function copyPath(path: string, format: number): string {
  return `${path}${SUFFIX}${format}`;
}

export async function removeMigrationCopies(path: string): Promise<void> {
  const directory = dirname(path);
  for (const name of await readdir(directory)) {
    if (name.startsWith(basename(path) + SUFFIX)) await removeDurably(join(directory, name));
  }
}

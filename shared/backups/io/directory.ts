import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { parseBackupName, type StoredFile } from '../names.ts';

/** Lists the backups in a directory with their sizes. */
export async function backupsIn(directory: string): Promise<StoredFile[]> {
  const names = (await readdir(directory)).filter((name) => parseBackupName(name));
  // Retention can remove a file meanwhile.
  const sizeOf = async (name: string) =>
    (await stat(join(directory, name)).catch(() => undefined))?.size;
  return await Promise.all(names.map(async (name) => ({ name, bytes: await sizeOf(name) })));
}

import { chmod, lchown, mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ShippedEntry } from '../../../../shared/shipped/archive.ts';

/** Creates `root` from validated entries. No container must have access to the parent of `root`. */
export async function writeEntries(root: string, entries: readonly ShippedEntry[]): Promise<void> {
  for (const { path, type, mode, uid, gid, data } of entries) {
    const target = join(root, path);
    if (type === 'directory') await mkdir(target);
    else if (type === 'file') await writeFile(target, data, { flag: 'wx' });
    else await symlink(Buffer.from(data), target);
    await lchown(target, uid, gid);
    if (type !== 'link') await chmod(target, mode);
  }
}

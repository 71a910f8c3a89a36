import { lstat, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { followLinks } from '../follow-links.ts';

/**
 * Returns the host path of a file in a build context, or undefined if it does not exist. Symlinks are resolved as if
 * the context were `/`. They cannot escape the context as long as its files are not modified concurrently.
 */
export async function contextPath(root: string, path: string): Promise<string | undefined> {
  const found = await followLinks(path, async (segments) => {
    const here = join(root, ...segments);
    const stat = await lstat(here).catch((error: NodeJS.ErrnoException) => {
      if (['ENOENT', 'ENOTDIR', 'ENAMETOOLONG'].includes(error.code ?? '')) return undefined;
      throw error;
    });
    return stat?.isSymbolicLink() ? readlink(here) : stat && null;
  });
  return found && join(root, ...found);
}

import { readFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { ShoalError } from '../../../../shared/errors.ts';
import { mountAt } from '../../../../shared/linux/mountinfo.ts';
import type { ClusterMount } from '../cluster-mounts.ts';

/**
 * Throws if a CSI volume is not mounted at its path, which would then look like an empty volume. Returns a function that
 * throws unless the same mount is still there. A replicated volume needs no check, because its path is a directory inside
 * its file system.
 */
export async function requireMount({ id, name, path }: ClusterMount): Promise<() => Promise<void>> {
  // Only a CSI volume is published at a path that ends with its ID.
  if (basename(path) !== id) return async () => undefined;
  const current = async () => {
    const mount = mountAt(await readFile('/proc/self/mountinfo', 'utf8'), path);
    if (mount === undefined)
      throw new ShoalError(
        'failed-precondition',
        `volume ${name} is no longer mounted on its node`,
      );
    return `${mount.id} ${mount.device}`;
  };
  const first = await current();
  return async () => {
    if ((await current()) !== first)
      throw new ShoalError('failed-precondition', `volume ${name} was mounted again while in use`);
  };
}

import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import type { FreeSpace } from '../../disk/free-space.ts';
import { DigestStore } from '../../disk/io/digest-store.ts';

/** Stores the Debian packages of a cluster upgrade. */
export class PackageStore extends DigestStore {
  constructor(directory: string, space: Pick<FreeSpace, 'checked'>) {
    super(
      directory,
      { noun: 'package', extension: '.deb', maxBytes: 2 ** 30, isPrivate: false },
      space,
    );
  }

  /** Removes the packages and installer files that were last changed at or before the given time. */
  async removeUntil(atMs: number): Promise<void> {
    for (const name of this.names()) {
      const path = join(this.directory, name);
      const changedAtMs = await stat(path).then(({ mtimeMs }) => mtimeMs, ifNotFound(0));
      if (changedAtMs <= atMs) await this.remove(name);
    }
  }
}

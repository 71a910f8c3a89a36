import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { isDiskFault } from '../../../../shared/reasons/disk-errors.ts';

/** Creates a directory for temporary files, or empties it. An existing directory is kept, because a full disk has no space for a new one. */
export function emptyDirectory(path: string): void {
  mkdirSync(path, { recursive: true, mode: 0o700 });
  try {
    for (const name of readdirSync(path))
      rmSync(join(path, name), { recursive: true, force: true });
  } catch (error) {
    // On a read-only disk, leftover files stay until the next start. They cause no conflict, because new files get
    // unique names.
    if (!isDiskFault(error)) throw error;
  }
}

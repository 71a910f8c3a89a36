import { dirname, join, resolve } from 'node:path';
import { messageOf } from '../../../shared/errors.ts';
import { syncDirectory } from '../../../shared/io/disk-sync.ts';
import { dependOnDirectory } from '../../../shared/io/file-systems.ts';
import { removeTemporaryFiles } from '../../../shared/io/replace-file.ts';
import type { Log } from '../../../shared/log.ts';

/**
 * Directories in which leftover temporary files must be removed at startup. Temporary files of a container or volume
 * are deleted with that container or volume.
 */
const DIRECTORIES = ['.', 'certificates', 'containerd', 'signatures', 'tasks'];

/**
 * Syncs the state directory's parent so that the directory survives a power loss, and removes temporary files left by a
 * crash. A failure is only logged, because shoald must start on a read-only disk. From now on, shoald accesses the
 * directory's file system without child processes.
 */
export async function prepareStateDirectory(stateDir: string, log: Log): Promise<void> {
  try {
    dependOnDirectory(stateDir);
    await syncDirectory(dirname(resolve(stateDir)));
    for (const name of DIRECTORIES) await removeTemporaryFiles(join(stateDir, name));
  } catch (error) {
    log.warn('cannot clean the state directory', { error: messageOf(error) });
  }
}

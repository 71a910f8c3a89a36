import { dirname, join, resolve } from 'node:path';
import { messageOf } from '../../../shared/errors.ts';
import { syncDirectory } from '../../../shared/io/disk-sync.ts';
import { removeTemporaryFiles } from '../../../shared/io/replace-file.ts';
import type { Log } from '../../../shared/log.ts';

/** Directories with state files that nothing else cleans. Those of containers and volumes are removed with their object. */
const DIRECTORIES = ['.', 'certificates', 'containerd', 'signatures', 'tasks'];

/**
 * Makes the state directory itself survive a power loss, and removes the writes that a crash interrupted. A failure is only logged,
 * because shoald must start on a read-only disk.
 */
export async function prepareStateDirectory(stateDir: string, log: Log): Promise<void> {
  try {
    await syncDirectory(dirname(resolve(stateDir)));
    for (const name of DIRECTORIES) await removeTemporaryFiles(join(stateDir, name));
  } catch (error) {
    log.warn('cannot clean the state directory', { error: messageOf(error) });
  }
}

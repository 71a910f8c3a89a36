import { mkdirSync } from 'node:fs';
import { lockDirectory } from '../../../shared/io/directory-lock.ts';

/**
 * Creates and locks the directories, and returns a function that unlocks them. Without the locks, a second shoald would
 * take over the first one's containers.
 */
export function lockDirectories(directories: readonly string[]): () => void {
  const unlocks: (() => void)[] = [];
  const unlock = () => {
    for (const each of unlocks) each();
  };
  try {
    for (const directory of new Set(directories)) {
      mkdirSync(directory, { recursive: true });
      unlocks.push(lockDirectory(directory, `another shoald uses ${directory}: stop it first`));
    }
  } catch (error) {
    unlock();
    throw error;
  }
  return unlock;
}

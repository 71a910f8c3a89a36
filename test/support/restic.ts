import { execFile } from 'node:child_process';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { TEST_CACHE } from './programs.ts';

/** The Debian releases whose restic `restic.sh` unpacks. */
export type ResticRelease = 'bookworm' | 'trixie';

/** The passphrase of the repositories that `createRepository` creates. */
export const RESTIC_PASSPHRASE = 'passphrase';

/** Returns the directory with the restic of a Debian release. */
export function resticDirectory(release: ResticRelease): string {
  return join(TEST_CACHE, 'restic', release, 'usr/bin');
}

/** Creates an empty repository whose key has the lowest scrypt cost, which saves half a second in each restic command. */
export async function createRepository(path: string): Promise<void> {
  await cp(join(import.meta.dirname, 'fixtures/restic'), path, { recursive: true });
}

/** Runs a shell script in which `restic` opens a repository, and returns its output. */
export async function withRestic(
  release: ResticRelease,
  repository: string,
  script: string,
): Promise<string> {
  const env = {
    PATH: `${resticDirectory(release)}:${process.env.PATH}`,
    RESTIC_REPOSITORY: repository,
    RESTIC_PASSWORD: RESTIC_PASSPHRASE,
    RESTIC_CACHE_DIR: `${repository}.cache`,
  };
  return (
    await promisify(execFile)('bash', ['-eo', 'pipefail', '-c', script], { env })
  ).stdout.trim();
}

import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { TEST_CACHE } from '../../support/programs.ts';

/** The dockerd that Shoal is compared with. */
export const DOCKERD = `${TEST_CACHE}/dockerd-28/dockerd`;

/** The checkout of Shoal to test. */
export const CHECKOUT =
  process.env.SHOAL_DIFF_CHECKOUT ?? fileURLToPath(new URL('../../..', import.meta.url));

/**
 * Returns the version of the reference, such as 28.5. It comes from Debian unstable, so later versions are accepted. Throws
 * if the reference is too old or does not run, so that a comparison fails instead of being skipped.
 */
export function referenceVersion(dockerd = DOCKERD): string {
  const { error, stdout, stderr } = spawnSync(dockerd, ['--version'], { encoding: 'utf8' });
  const [version, major, minor] = /(?<=version )(\d+)\.(\d+)/.exec(stdout ?? '') ?? [];
  if (version !== undefined && (Number(major) - 28 || Number(minor) - 5) >= 0) return version;
  const found = error?.message ?? `${stdout}${stderr}`.trim();
  throw new Error(
    `the comparison needs dockerd 28.5 or later, but ${dockerd} reports "${found}": remove its directory, and run "bash deploy/setup.sh --test"`,
  );
}

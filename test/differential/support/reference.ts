import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { TEST_CACHE } from '../../support/docker-clients.ts';

/** The dockerd that Shoal is compared with. */
export const DOCKERD = `${TEST_CACHE}/dockerd-28/dockerd`;

/** The checkout of Shoal to test. */
export const CHECKOUT =
  process.env.SHOAL_DIFF_CHECKOUT ?? fileURLToPath(new URL('../../..', import.meta.url));

export function hasReferenceVersion(): boolean {
  return /version 28\.5\./.test(execFileSync(DOCKERD, ['--version']).toString());
}

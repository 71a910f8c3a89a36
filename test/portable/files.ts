import { join } from 'node:path';
import { SHOAL_VERSION } from '../../shared/version.ts';
import { TEST_CACHE } from '../support/programs.ts';

/** The directory into which tools.sh unpacks programs. */
export const TOOLS = TEST_CACHE;

/** The directory of the release that run.sh has built. */
export const RELEASE = process.env.SHOAL_RELEASE ?? 'dist-release';
export const CLIENT = join(RELEASE, `shoal-client-${SHOAL_VERSION}.tgz`);
export const ARM64_PACKAGE = join(RELEASE, `shoal_${SHOAL_VERSION}_arm64.deb`);

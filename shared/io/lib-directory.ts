import { fileURLToPath } from 'node:url';

/** The directory of the compiled code from `native/`. `deploy/common.sh` defines its location. */
export const LIB_DIRECTORY =
  process.env.SHOAL_LIB ??
  fileURLToPath(new URL('../../node_modules/.cache/shoal', import.meta.url));

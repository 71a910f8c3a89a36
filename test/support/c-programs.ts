import { execFile } from 'node:child_process';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';

/**
 * Repository root. The working directory is unreliable, because a process that enters a mount namespace starts in `/`.
 */
const ROOT = resolve(import.meta.dirname, '../..');

/** The exit code of a sanitizer report, as set in `sanitizer-options.c`. */
export const SANITIZER_EXIT_CODE = 97;

/**
 * Returns the path of a program from `native/`, built with AddressSanitizer, UBSan and warnings as errors. The build is
 * cached. `define` names a preprocessor macro that selects a variant.
 */
export async function sanitized(name: `shoal-${string}`, define = ''): Promise<string> {
  const directory = resolve(ROOT, 'node_modules/.cache/shoal-sanitized', define);
  const env = { ...process.env, SHOAL_C_BUILD: 'sanitized', SHOAL_CFLAGS: define && `-D${define}` };
  await promisify(execFile)('sh', [join(ROOT, 'native/build.sh'), directory], { env });
  return join(directory, name);
}

/** Returns the environment for a Node process that loads the sanitized build of the addon. */
export async function sanitizedAddonEnv(): Promise<NodeJS.ProcessEnv> {
  const runtimes = ['libasan.so', 'libubsan.so'].map(async (library) =>
    (await promisify(execFile)('cc', [`-print-file-name=${library}`])).stdout.trim(),
  );
  return {
    ...process.env,
    SHOAL_LIB: dirname(await sanitized('shoal-native.node')),
    LD_PRELOAD: (await Promise.all(runtimes)).join(' '),
    ASAN_OPTIONS: `exitcode=${SANITIZER_EXIT_CODE}:detect_leaks=0`,
  };
}

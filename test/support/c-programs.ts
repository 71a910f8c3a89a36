import { execFile } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';

/**
 * Repository root. The working directory is unreliable, because a process that enters a mount namespace starts in `/`.
 */
const ROOT = resolve(import.meta.dirname, '../..');
const SOURCES = {
  'shoal-files': 'agent/host/file-tool',
  'shoal-logger': 'agent/containers/runtime/logger',
  'shoal-datagram': 'agent/containers/log-drivers/datagram',
  'shoal-rule-watch': 'agent/network/kernel/rule-watch',
  'shoal-watchdog': 'agent/cluster/volumes/csi/watchdog',
  'shoal-proxy': 'agent/network/proxy/launcher',
  'shoal-port-link': 'agent/containers/runtime/port-link',
  'shoal-secret-env': 'agent/containers/runtime/secret-env',
  'shoal-drbd': 'agent/cluster/volumes/replicated/helper',
  'namespace-sockets.node': 'agent/network/kernel/namespace-sockets',
  'malloc-trim.node': 'shared/io/malloc-trim',
} as const;

/** The exit code of a sanitizer report, as set in `sanitizer-options.c`. */
export const SANITIZER_EXIT_CODE = 97;

/**
 * Returns the path of a C program built with AddressSanitizer, UBSan and warnings as errors. The result is cached.
 * `define` names a preprocessor macro that selects a variant.
 */
export async function sanitized(name: keyof typeof SOURCES, define = ''): Promise<string> {
  const directory = resolve(ROOT, 'node_modules/.cache/shoal-sanitized', define);
  await mkdir(directory, { recursive: true });
  const env = { ...process.env, SHOAL_C_BUILD: 'sanitized', SHOAL_CFLAGS: define && `-D${define}` };
  // The lock keeps test files that start together from compiling the same program.
  const command = [join(directory, `${name}.lock`), 'sh', `${SOURCES[name]}/build.sh`, directory];
  await promisify(execFile)('flock', command, { env, cwd: ROOT });
  return join(directory, name);
}

/** Returns the environment for a Node process that loads the sanitized build of an addon. */
export async function sanitizedAddonEnv(name: keyof typeof SOURCES): Promise<NodeJS.ProcessEnv> {
  const runtimes = ['libasan.so', 'libubsan.so'].map(async (library) =>
    (await promisify(execFile)('cc', [`-print-file-name=${library}`])).stdout.trim(),
  );
  return {
    ...process.env,
    SHOAL_LIB: dirname(await sanitized(name)),
    LD_PRELOAD: (await Promise.all(runtimes)).join(' '),
    ASAN_OPTIONS: `exitcode=${SANITIZER_EXIT_CODE}:detect_leaks=0`,
  };
}

// Functions for the npm scripts that run on the user's own Node, before any dependency is installed.
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

export const root = fileURLToPath(new URL('..', import.meta.url));
const { env } = process;
const [major, minor] = process.versions.node.split('.').map(Number);

/** Whether the user's Node can build and run the client. */
export const isNodeRecent = (major - 22 || minor - 14) >= 0;

export function fail(message) {
  console.error(`shoal: ${message}`);
  process.exit(1);
}

/** Runs a program in the checkout, and exits if it fails. */
export function run(program, args, environment = env) {
  const { status, error } = spawnSync(program, args, {
    cwd: root,
    env: environment,
    stdio: 'inherit',
  });
  if (error !== undefined) fail(`cannot run ${program}: ${error.message}`);
  if (status !== 0) process.exit(status ?? 1);
}

/** Runs the npm that started this script. It must not inherit the settings of a global installation. */
export function npm(args) {
  const inherited = /^npm_(package_resolved|config_(global|location|prefix))$/i;
  const local = Object.fromEntries(Object.entries(env).filter(([name]) => !inherited.test(name)));
  run(
    process.execPath,
    [env.npm_execpath, ...args, '--no-audit', '--no-fund', '--loglevel=error'],
    local,
  );
}

/** Installs the dependencies of a fresh clone. */
export function installDependencies(flags) {
  npm(['ci', '--include=dev', '--include=optional', '--fetch-retries=5', ...flags]);
}

/** Builds the contents of the client package in a directory. */
export function buildClient(directory, node = process.execPath) {
  const stripTypes = process.features.typescript ? [] : ['--experimental-strip-types'];
  const quiet = '--disable-warning=ExperimentalWarning';
  run(node, [...stripTypes, quiet, 'deploy/client/build.ts', directory]);
}

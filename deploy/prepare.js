// npm's `prepare` script, which builds the package's contents. On Linux, package.sh builds the full package. On other systems,
// this script builds the client. It is JavaScript, because it runs on the user's Node before any dependency is installed.
import { spawnSync } from 'node:child_process';
import { existsSync, lstatSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));
const { env, platform } = process;
const isTemporaryClone = /[\\/]_cacache[\\/]tmp[\\/]git-clone/.test(root);

function fail(message) {
  console.error(`shoal: ${message}`);
  process.exit(1);
}

function run(program, args, environment = env) {
  const { status, error } = spawnSync(program, args, {
    cwd: root,
    env: environment,
    stdio: 'inherit',
  });
  if (error !== undefined) fail(`cannot run ${program}: ${error.message}`);
  if (status !== 0) process.exit(status ?? 1);
}

/** Installs the dependencies of a fresh clone. Nested npm commands must not inherit the settings of a global installation. */
function installDependencies(flags) {
  const inherited = /^npm_(package_resolved|config_(global|location|prefix))$/i;
  const local = Object.fromEntries(Object.entries(env).filter(([name]) => !inherited.test(name)));
  const quiet = ['--no-audit', '--no-fund', '--loglevel=error'];
  const args = [
    'ci',
    '--include=dev',
    '--include=optional',
    '--fetch-retries=5',
    ...quiet,
    ...flags,
  ];
  run(process.execPath, [env.npm_execpath, ...args], local);
}

/**
 * A global installation from git leaves a link to the temporary clone where the package is about to be unpacked. npm deletes
 * the clone, so this replaces the link with a directory.
 */
function replaceLinkToClone() {
  const prefix = env.npm_config_global_prefix ?? env.npm_config_prefix ?? '';
  const installed = join(prefix, platform === 'win32' ? '' : 'lib', 'node_modules/shoal');
  if (!existsSync(installed) || !lstatSync(installed).isSymbolicLink()) return;
  if (realpathSync(installed) !== realpathSync(root)) return;
  unlinkSync(installed);
  mkdirSync(installed);
}

function buildClient() {
  if (!isTemporaryClone) {
    fail(
      'a checkout runs only on Linux: to install the client, pass the git URL to "npm install -g"',
    );
  }
  const [major, minor] = process.versions.node.split('.').map(Number);
  if ((major - 22 || minor - 14) < 0) {
    fail(`this is Node ${process.versions.node}: install Node 22.14 or later`);
  }
  if (!existsSync(join(root, 'node_modules/esbuild'))) installDependencies(['--ignore-scripts']);
  const stripTypes = process.features.typescript ? [] : ['--experimental-strip-types'];
  const quiet = '--disable-warning=ExperimentalWarning';
  run(process.execPath, [...stripTypes, quiet, 'deploy/client/build.ts', root]);
}

// npm also runs this script after an installation in a checkout, and can run it for an installed package.
const isPacking = Boolean(env.npm_package_resolved) && existsSync(join(root, 'agent/main.ts'));
// For a global installation from git, npm runs this script twice. It packs only the result of the second run.
const isFirstOfTwo =
  isTemporaryClone && env._PACOTE_NO_PREPARE_ && env.npm_config_global === 'true';
if (isPacking && !isFirstOfTwo) {
  if (platform === 'linux') {
    if (!existsSync(join(root, 'node_modules/.bin/node'))) installDependencies([]);
    run('bash', ['deploy/package.sh']);
  } else buildClient();
  if (isTemporaryClone && !env._PACOTE_NO_PREPARE_) replaceLinkToClone();
}

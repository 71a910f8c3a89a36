// npm's `prepare` script, which builds the package's contents. On Linux, package.sh builds the full package. On other systems,
// this script builds the client. It is JavaScript, because it runs on the user's Node before any dependency is installed.
import { existsSync, lstatSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';
import { buildClient, fail, installDependencies, isNodeRecent, root, run } from './scripts.js';

const { env, platform } = process;
const isTemporaryClone = /[\\/]_cacache[\\/]tmp[\\/]git-clone/.test(root);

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

function becomeClient() {
  if (!isTemporaryClone) {
    fail('a checkout runs only on Linux: to install the client, run "npm run install-client"');
  }
  if (!isNodeRecent) fail(`this is Node ${process.versions.node}: install Node 22.14 or later`);
  if (!existsSync(join(root, 'node_modules/esbuild'))) installDependencies(['--ignore-scripts']);
  buildClient(root);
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
  } else becomeClient();
  if (isTemporaryClone && !env._PACOTE_NO_PREPARE_) replaceLinkToClone();
}

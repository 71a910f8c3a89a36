// Implements `npm run install-client [-- PREFIX]`, which builds the client and installs it for the current user.
import {
  accessSync,
  constants,
  copyFileSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { buildClient, fail, installDependencies, isNodeRecent, npm, root } from '../scripts.js';

const { env, platform } = process;
const isWindows = platform === 'win32';
const pinnedNode = join(root, 'node_modules/node/bin/node');

/** Returns npm's global directory if this user can write to it, and otherwise `~/.local`. */
function defaultPrefix() {
  const prefix = env.npm_config_global_prefix;
  try {
    if (!isWindows)
      for (const name of ['bin', 'lib']) accessSync(join(prefix, name), constants.W_OK);
    return prefix;
  } catch {
    return join(homedir(), '.local');
  }
}

/** Gives the installed command its own copy of the pinned Node. */
function addNode(installed) {
  const [node, command] = [join(installed, 'node'), join(installed, 'deploy/shoal')];
  copyFileSync(realpathSync(pinnedNode), node);
  writeFileSync(
    command,
    readFileSync(command, 'utf8').replace(/^#!.*/, () => `#!${node}`),
  );
}

if (env.npm_execpath === undefined) fail('run this script with "npm run install-client"');
const [given] = process.argv.slice(2);
const prefix = given === undefined ? defaultPrefix() : resolve(env.INIT_CWD ?? '', given);
// The first line of a script cannot name a program whose path has a space.
if (!isNodeRecent && (isWindows || /\s/.test(prefix)))
  fail(`this is Node ${process.versions.node}: install Node 22.14 or later`);

// The lock file can have changed since an earlier run. An installation for development has its own stamp.
const stamp = join(root, 'node_modules/.shoal-lock');
const isCurrent =
  existsSync(stamp) && readFileSync(stamp).equals(readFileSync(join(root, 'package-lock.json')));
if (!isCurrent)
  installDependencies(isNodeRecent && !existsSync(pinnedNode) ? ['--ignore-scripts'] : []);

const work = mkdtempSync(join(tmpdir(), 'shoal-client-'));
process.on('exit', () => rmSync(work, { recursive: true, force: true }));
buildClient(work, isNodeRecent ? process.execPath : pinnedNode);
// Without --install-links, npm would link to the temporary directory.
npm(['install', '--global', '--install-links', '--prefix', prefix, work]);
if (!isNodeRecent) addNode(join(prefix, 'lib/node_modules/shoal-client'));

const bin = isWindows ? prefix : join(prefix, 'bin');
console.log(`Installed ${join(bin, 'shoal')}`);
if (!(env.PATH ?? '').split(delimiter).includes(bin))
  console.log(`Add ${bin} to your PATH${isWindows ? '' : `: export PATH="${bin}:$PATH"`}`);

// Installs the client from a git URL, on the path that npm takes on macOS. Only deploy/prepare.js sees that platform, so
// the build tools are those for Linux. The test installs the checkout's last commit, and needs the npm registry.
import { execFile } from 'node:child_process';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { SHOAL_VERSION } from '../../shared/version.ts';
import { TOOLS } from './files.ts';

const AS_MACOS = `if (process.argv[1]?.endsWith('/deploy/prepare.js'))
  Object.defineProperty(process, 'platform', { value: 'darwin' });`;

test('npm builds and installs the client from a git URL with the oldest supported Node', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-git-install-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const [preload, prefix] = [join(directory, 'macos.cjs'), join(directory, 'prefix')];
  await writeFile(preload, AS_MACOS);
  const env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^npm_/.test(name))),
    PATH: `${prefix}/bin:${TOOLS}/client-node/linux/bin:/usr/bin:/bin`,
    NODE_OPTIONS: `--require=${preload}`,
    DOCKER_CONFIG: directory,
  };
  const run = async (program: string, ...args: string[]) =>
    (await promisify(execFile)(program, args, { cwd: directory, env })).stdout.trim();
  const git = (...args: string[]) => run('git', '-C', process.cwd(), ...args);
  const url = `git+${pathToFileURL(process.cwd())}#${await git('rev-parse', 'HEAD')}`;

  const npm = join(TOOLS, 'client-node/npm/bin/npm-cli.js');
  await run('node', npm, 'install', '--global', '--prefix', prefix, url);

  t.true((await run('shoal', '--version')).startsWith(`shoal ${SHOAL_VERSION}`));
  t.is(await run('shoal', 'context', 'create', 'prod', 'ssh://h1.invalid'), 'prod');
  await t.throwsAsync(run('shoald'), { message: /runs only on Linux/ });
  const installed = join(prefix, 'lib/node_modules/shoal');
  t.true((await readdir(join(installed, 'dist'))).includes('server-source.tgz'));
  const libraries = await readdir(join(installed, 'node_modules'));
  t.deepEqual(
    ['preact', 're2js', 'esbuild'].filter((name) => libraries.includes(name)),
    ['preact', 're2js'],
  );
});

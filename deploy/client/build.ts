/**
 * Usage: build.ts DIRECTORY
 * Builds the contents of the client package, which needs only Node. If DIRECTORY is the checkout itself, the client replaces
 * its manifest and commands. That is how an installation from the git URL becomes the client on macOS and Windows.
 */
import { chmodSync, cpSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildDist } from '../dist.ts';
import { writeOutput } from '../output.ts';

/** The npm packages that the CLI and its dashboard load by path. The bundle contains all others. */
const LIBRARIES = [
  '@exodus/bytes',
  '@xterm/addon-fit',
  '@xterm/xterm',
  'diff',
  'js-yaml',
  'preact',
  're2js',
  'uplot',
];

const [, , directory] = process.argv;
if (directory === undefined) throw new Error('usage: build.ts DIRECTORY');
const root = fileURLToPath(new URL('../..', import.meta.url));
const isInPlace = relative(root, directory) === '';
const project = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

await buildDist(['cli/main.ts'], join(directory, 'dist'), { withServerSource: true });

const commands = isInPlace ? ['shoal', 'shoald'] : ['shoal'];
for (const command of commands) {
  const target = join(directory, 'deploy', command);
  writeOutput(target, readFileSync(new URL(`${command}.cjs`, import.meta.url)));
  chmodSync(target, 0o755);
}
if (!isInPlace) {
  for (const path of ['LICENSE', ...LIBRARIES.map((name) => `node_modules/${name}`)]) {
    const filter = (file: string) => !file.endsWith('.map');
    cpSync(join(root, path), join(directory, path), { recursive: true, filter });
  }
}
const manifest = {
  // With another name, npm refuses to install the client over the package of a host, which would remove shoald.
  name: isInPlace ? project.name : 'shoal-client',
  version: project.version,
  description: 'The command-line client for Shoal clusters.',
  private: true,
  license: project.license,
  // This is the first version with `findPackageJSON`.
  engines: { node: '>=22.14' },
  bin: Object.fromEntries(commands.map((command) => [command, `deploy/${command}`])),
  files: ['dist/'],
  dependencies: Object.fromEntries(LIBRARIES.map((name) => [name, project.dependencies[name]])),
  bundleDependencies: LIBRARIES,
};
writeOutput(join(directory, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);

import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import type { Pack } from 'tar-stream';
import { tarOf } from '../../files/io/tar-entry.ts';

/** The archive's file name in the `dist` directory of every package. */
export const SERVER_SOURCE_FILE = 'server-source.tgz';

/**
 * A shell command that builds the Debian package on an empty Debian or Ubuntu server. Run it as root, and send the result
 * of `serverSource` to its standard input. It writes `shoal_VERSION_ARCH.deb` to the current directory, and prints one line
 * for each step.
 */
export const SERVER_BUILD_COMMAND = [
  'source=$(mktemp -d "$PWD/source.XXXXXX")',
  `trap 'rm -rf "$source"' EXIT`,
  `trap 'exit 1' HUP INT PIPE TERM`,
  'tar -xzf - -C "$source"',
  'bash "$source/deploy/debian/build-on-server.sh" "$PWD"',
].join(' && ');

/** The files and directories of a checkout that the Debian build reads. */
const SOURCES = [
  'CHANGELOG.md',
  'LICENSE',
  'README.md',
  'SECURITY.md',
  'agent',
  'cli',
  'deploy',
  'docs',
  'manager',
  'native',
  'package-lock.json',
  'package.json',
  'shared',
  'web',
];

/** A fixed time makes the archive reproducible. tar prints a warning for the year 1970. */
const MTIME = new Date('2000-01-01T00:00:00Z');

/** Returns the sources of this version as a gzipped tar archive. A package contains the archive, and a checkout packs it. */
export async function serverSource(): Promise<Buffer> {
  const build = fileURLToPath(new URL('../../../', import.meta.url));
  const packed = join(build, SERVER_SOURCE_FILE);
  if (existsSync(packed)) return readFile(packed);
  // The bundles of a checkout are several levels below its root.
  for (let root = build; root !== dirname(root); root = dirname(root)) {
    if (existsSync(join(root, 'agent/main.ts'))) return packServerSource(root);
  }
  throw new Error(`${packed} is missing: reinstall Shoal`);
}

/** Packs the sources of the checkout in `root`. */
export async function packServerSource(root: string): Promise<Buffer> {
  const tar = tarOf(async (pack) => {
    const entries = await readdir(root, { withFileTypes: true });
    for (const name of SOURCES) {
      const isDirectory = entries.some((entry) => entry.name === name && entry.isDirectory());
      await (isDirectory ? addDirectory : addFile)(pack, root, name);
    }
  });
  return gzipSync(await buffer(tar));
}

async function addDirectory(pack: Pack, root: string, directory: string): Promise<void> {
  const entries = await readdir(join(root, directory), { withFileTypes: true });
  for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    // Hidden files are not sources, and files such as .env can contain secrets.
    if (entry.name.startsWith('.')) continue;
    const name = `${directory}/${entry.name}`;
    await (entry.isDirectory() ? addDirectory : addFile)(pack, root, name);
  }
}

async function addFile(pack: Pack, root: string, name: string): Promise<void> {
  const contents = await readFile(join(root, name));
  // A checkout on Windows has no executable bits.
  const mode = contents.toString('latin1', 0, 2) === '#!' ? 0o755 : 0o644;
  pack.entry({ name, mode, mtime: MTIME }, contents);
}

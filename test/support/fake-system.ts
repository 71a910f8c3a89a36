// Creates the programs and packages for tests of upgrades and reboots. See fake-system.sh.
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';

export const FAKED_PROGRAMS = [
  'systemctl',
  'systemd-run',
  'reboot',
  'apt-get',
  'dpkg',
  'dpkg-query',
  'lslocks',
];

const ARCHITECTURE = process.arch === 'x64' ? 'amd64' : process.arch;

/** Creates a directory with the fake programs, and returns its path. */
export function fakePrograms(parent: string): string {
  const directory = join(parent, 'bin');
  mkdirSync(directory, { recursive: true });
  for (const name of FAKED_PROGRAMS)
    symlinkSync(join(import.meta.dirname, 'fake-system.sh'), join(directory, name));
  return directory;
}

export function controlFile(version: string): string {
  return `Package: shoal\nVersion: ${version}\nArchitecture: ${ARCHITECTURE}\nMaintainer: test\nDescription: test\n`;
}

/** Builds a package whose only file, `root` in the directory `system`, has `content`. Adds it to `directory/SHA256SUMS`. */
export async function fakePackage(
  directory: string,
  version: string,
  system: string,
  content: string,
): Promise<string> {
  const tree = mkdtempSync(join(directory, 'tree-'));
  const path = join(directory, `shoal_${version}_${ARCHITECTURE}.deb`);
  mkdirSync(join(tree, 'DEBIAN'), { mode: 0o755 });
  mkdirSync(join(tree, system), { recursive: true });
  writeFileSync(join(tree, 'DEBIAN/control'), controlFile(version));
  writeFileSync(join(tree, system, 'root'), content);
  await promisify(execFile)('dpkg-deb', ['-Znone', '--build', tree, path]);
  rmSync(tree, { recursive: true });
  const digest = createHash('sha256').update(readFileSync(path)).digest('hex');
  appendFileSync(join(directory, 'SHA256SUMS'), `${digest}  ${basename(path)}\n`);
  return path;
}

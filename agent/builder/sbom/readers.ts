import { goSum } from './go.ts';
import { installedNpmPackage, npmLock, yarnLock } from './javascript.ts';
import { composerLock, gemfileLock, tomlLock } from './other-locks.ts';
import { pipfileLock, pythonMetadata, requirements } from './python.ts';
import { berkeleyRpmPackages, rpmPackages } from './rpm.ts';
import { apkPackages, dpkgPackages } from './system-packages.ts';
import type { Package } from './types.ts';

export type Reader =
  | Readonly<{ kind: 'text'; read: (text: string) => readonly Package[] }>
  | Readonly<{ kind: 'bytes'; read: (bytes: Uint8Array) => readonly Package[] }>
  /** A database format that is recognized but not supported. */
  | Readonly<{ kind: 'none'; reason: string }>;

const textReader = (read: (text: string) => readonly Package[]): Reader => ({ kind: 'text', read });
const RPM_DIRS = ['var/lib/rpm', 'usr/lib/sysimage/rpm', 'usr/share/rpm'];
const inRpmDirs = (name: string, reader: Reader) =>
  RPM_DIRS.map((directory): readonly [string, Reader] => [`${directory}/${name}`, reader]);

/**
 * Maps path patterns to readers. `*` matches part of a name and `**` matches any number of directories. Directories
 * that are symlinks on some distributions are listed under both paths.
 */
const READERS: readonly (readonly [pattern: string, reader: Reader])[] = [
  ['var/lib/dpkg/status', textReader(dpkgPackages)],
  ['var/lib/dpkg/status.d/*', textReader(dpkgPackages)],
  ['lib/apk/db/installed', textReader(apkPackages)],
  ['usr/lib/apk/db/installed', textReader(apkPackages)],
  ...inRpmDirs('rpmdb.sqlite', { kind: 'bytes', read: rpmPackages }),
  ...inRpmDirs('rpmdb.sqlite-wal', {
    kind: 'none',
    reason: 'changes in the rpm write-ahead log are not scanned',
  }),
  ...inRpmDirs('Packages', { kind: 'bytes', read: berkeleyRpmPackages }),
  ...inRpmDirs('Packages.db', {
    kind: 'none',
    reason: 'the rpm ndb database format is not supported, so OS packages are not listed',
  }),
  ['**/node_modules/*/package.json', textReader(installedNpmPackage)],
  ['**/node_modules/@*/*/package.json', textReader(installedNpmPackage)],
  ['**/package-lock.json', textReader(npmLock)],
  ['**/node_modules/.package-lock.json', textReader(npmLock)],
  ['**/yarn.lock', textReader(yarnLock)],
  ['**/*.dist-info/METADATA', textReader(pythonMetadata)],
  ['**/*.egg-info/PKG-INFO', textReader(pythonMetadata)],
  ['**/*-packages/*.egg-info', textReader(pythonMetadata)],
  ['**/poetry.lock', textReader(tomlLock('pypi'))],
  ['**/Pipfile.lock', textReader(pipfileLock)],
  ['**/requirements.txt', textReader(requirements)],
  ['**/go.sum', textReader(goSum)],
  ['**/Gemfile.lock', textReader(gemfileLock)],
  ['**/Cargo.lock', textReader(tomlLock('cargo'))],
  ['**/composer.lock', textReader(composerLock)],
];

/** Files that identify the distribution. The first one that exists is used. */
export const OS_RELEASE = ['etc/os-release', 'usr/lib/os-release'];

/** Patterns of all files that the inventory reads. */
export const PATTERNS = [...OS_RELEASE, ...READERS.map(([pattern]) => pattern)];

const COMPILED = READERS.map(([pattern, reader]) => ({
  expression: expressionOf(pattern),
  reader,
}));

export function readerOf(path: string): Reader | undefined {
  return COMPILED.find(({ expression }) => expression.test(path))?.reader;
}

function expressionOf(pattern: string): RegExp {
  const source = pattern
    .replaceAll('.', '\\.')
    .replaceAll(/(\*\*\/)|\*/g, (_, directories) =>
      directories === undefined ? '[^/]*' : '(?:.*/)?',
    );
  return new RegExp(`^${source}$`, 's');
}

import { existsSync, readFileSync } from 'node:fs';
import { messageOf } from '../../../shared/errors.ts';
import { printNote } from '../../output/io/output.ts';
import { RELEASE_FILE, type Release } from '../release.ts';
import { cachedPackage, cachePackage } from './package-cache.ts';
import { fileNameOf, readFileOrUrl, readPackage, sha256 } from './package-files.ts';

/** Returns the release that this client belongs to. A clone and the packages for hosts belong to none. */
export function ownRelease(): Release | undefined {
  const file = new URL(`../../../${RELEASE_FILE}`, import.meta.url);
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : undefined;
}

/**
 * Reads and verifies a package that the user has named. Unless the user has also named checksums, a package of `release`
 * must have the checksum that the client contains, because a list next to the file can have been replaced with it.
 */
export async function givenPackage(
  release: Release | undefined,
  location: string,
  checksums: string | undefined,
): Promise<Uint8Array> {
  const [architecture] =
    Object.entries(release?.packages ?? {}).find(([, { name }]) => name === fileNameOf(location)) ??
    [];
  if (release === undefined || architecture === undefined || checksums !== undefined)
    return readPackage(location, checksums);
  const remedy = 'download it again, or verify your own build with --checksums';
  return readAndCache(release, architecture, location, remedy);
}

/**
 * Returns the release's package for a host from the cache, or downloads it. Returns undefined if a server has to build
 * the package, because the client has no address for it. `usage` says how the command accepts a file.
 */
export async function releasedPackage(
  release: Release | undefined,
  { host, architecture }: Readonly<{ host: string; architecture: string }>,
  usage: string,
): Promise<Uint8Array | undefined> {
  if (release === undefined) return undefined;
  const listed = release.packages[architecture];
  if (listed === undefined) {
    if (release.url === '') return undefined;
    throw new Error(
      `${host} needs a package for ${architecture}, which release ${release.version} does not have: build one with "npm run deb", and pass it ${usage}`,
    );
  }
  const cached = await cachedPackage(cacheKey(release, architecture), listed.sha256);
  if (cached !== undefined) return cached;
  if (release.url === '') {
    printNote(
      `this client has no download address, so a server builds the package. To avoid that, pass ${listed.name} ${usage}\n`,
    );
    return undefined;
  }
  try {
    return await readAndCache(release, architecture, release.url + listed.name, 'it was not used');
  } catch (cause) {
    const remedy = `try again, or pass a local copy of ${listed.name} ${usage}`;
    throw new Error(`${messageOf(cause)}\n${remedy}`, { cause });
  }
}

async function readAndCache(
  release: Release,
  architecture: string,
  location: string,
  remedy: string,
): Promise<Uint8Array> {
  const listed = release.packages[architecture];
  const bytes = await readFileOrUrl(location, listed?.sizeBytes);
  const actual = sha256(bytes);
  if (actual !== listed?.sha256) {
    throw new Error(
      `${fileNameOf(location)} has the checksum ${actual}, but the package of release ${release.version} has ${listed?.sha256}: ${remedy}`,
    );
  }
  await cachePackage(cacheKey(release, architecture), bytes);
  return bytes;
}

function cacheKey({ version }: Release, architecture: string) {
  return { build: `release-${version}`, architecture };
}

// The client keeps the packages of its own version, so that `node add` reuses the download or the build of `cluster init`.

import { mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../../../shared/errors.ts';
import { createFileAtomically } from '../../files/io/atomic-file.ts';
import { cacheDirectory } from '../../files/io/local-system.ts';
import { warn } from '../../output/io/output.ts';
import { sha256 } from './package-files.ts';

/** `build` is the digest of the sources, or the name of a release. */
export type CacheKey = Readonly<{ build: string; architecture: string }>;

/** Returns a cached package, which must have `digest` if that is given. A damaged or unreadable file is reported and ignored. */
export async function cachedPackage(
  { build, architecture }: CacheKey,
  digest = '',
): Promise<Uint8Array | undefined> {
  const directory = join(cacheDirectory('packages'), build);
  const suffix = `_${architecture}.deb`;
  for (const name of await readdir(directory).catch(() => [])) {
    if (!name.endsWith(`${digest}${suffix}`)) continue;
    const path = join(directory, name);
    try {
      const bytes = await readFile(path);
      if (name === `${sha256(bytes)}${suffix}`) return bytes;
      warn(`removing the cached package ${path}, because it has the wrong checksum`);
      await rm(path, { force: true });
    } catch (error) {
      // A command with sudo can have created the file, or a concurrent command can have removed it.
      warn(`ignoring the cached package ${path}: ${messageOf(error)}`);
    }
  }
  return undefined;
}

/** Stores a package, and removes the packages of other builds. A failure is only a warning. */
export async function cachePackage(
  { build, architecture }: CacheKey,
  bytes: Uint8Array,
): Promise<void> {
  const cache = cacheDirectory('packages');
  const path = join(cache, build, `${sha256(bytes)}_${architecture}.deb`);
  try {
    await mkdir(join(cache, build), { recursive: true });
    await rm(path, { force: true });
    await createFileAtomically(path, (file) => file.writeFile(bytes));
    for (const other of await readdir(cache)) {
      if (other !== build) await rm(join(cache, other), { recursive: true });
    }
  } catch (error) {
    warn(`cannot keep the package for later commands: ${messageOf(error)}`);
  }
}

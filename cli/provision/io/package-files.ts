import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { UsageError } from '../../command-line/arguments.ts';
import { listedDigest, packageArchitecture } from '../checksums.ts';
import { download } from './download.ts';

export const sha256 = (bytes: Uint8Array): string =>
  createHash('sha256').update(bytes).digest('hex');

const isUrl = (location: string) => /^https?:\/\//i.test(location);
export const fileNameOf = (location: string) =>
  isUrl(location) ? basename(decodeURIComponent(new URL(location).pathname)) : basename(location);

/** Returns the values of `--package` by architecture. */
export function packageLocations(locations: readonly string[]): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  for (const location of locations) {
    const name = fileNameOf(location);
    const architecture = packageArchitecture(name);
    if (architecture === undefined) {
      throw new UsageError(
        `invalid --package "${name}": expected a name that ends with _amd64.deb or _arm64.deb`,
      );
    }
    if (found.has(architecture)) throw new UsageError(`--package has two ${architecture} packages`);
    found.set(architecture, location);
  }
  return found;
}

/** Reads or downloads a package, and verifies it. The default list of checksums is the SHA256SUMS next to it. */
export async function readPackage(location: string, checksums?: string): Promise<Uint8Array> {
  const name = fileNameOf(location);
  const list =
    checksums ??
    (isUrl(location)
      ? new URL('SHA256SUMS', location).href
      : join(dirname(location), 'SHA256SUMS'));
  if (/^http:/i.test(list)) {
    throw new Error(
      `cannot verify ${name} with checksums from an http:// URL: pass a file or an https:// URL to --checksums`,
    );
  }
  const text = await readFileOrUrl(list).catch((cause: NodeJS.ErrnoException) => {
    if (checksums !== undefined || cause.code !== 'ENOENT') throw cause;
    throw new Error(
      `cannot verify ${name}, because ${list} does not exist: copy that file from the package's release`,
      { cause },
    );
  });
  const expected = listedDigest(new TextDecoder().decode(text), name);
  if (expected === undefined) throw new Error(`${fileNameOf(list)} has no checksum for ${name}`);
  const bytes = await readFileOrUrl(location);
  const actual = sha256(bytes);
  if (actual === expected) return bytes;
  throw new Error(`${name} has the checksum ${actual}, but ${fileNameOf(list)} lists ${expected}`);
}

export function readFileOrUrl(location: string, sizeBytes?: number): Promise<Uint8Array> {
  return isUrl(location) ? download(location, { sizeBytes }) : readFile(location);
}

// Reads the files of a volume. Containers can replace any file with a link at any time, so every directory is opened
// without following links, and its children are accessed through that descriptor.

import { constants, type Stats } from 'node:fs';
import { lstat, open, readdir, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import { CONTENT_PATH, MAX_SHIPPED_BYTES } from '../../../../shared/shipped/archive.ts';
import { contentOf } from '../../../../shared/shipped/io/fingerprints.ts';
import { BYTECODE, DIRECTORY, FOREIGN, type Tree } from '../merge.ts';

/** A directory that is nested more deeply counts as holding files. */
const MAX_DEPTH = 200;

/** `stats` has the state of each known path from before its content was read. */
export type Scan = Readonly<{ local: Tree; stats: ReadonlyMap<string, Stats> }>;

/** Returns the content of the known paths of a volume, and lists the other entries of their directories. */
export async function scanVolume(root: string, isKnown: (path: string) => boolean): Promise<Scan> {
  const [local, stats] = [new Map<string, string>(), new Map<string, Stats>()];
  const visit = async (file: string, path: string): Promise<void> => {
    const found = await statOf(file);
    if (found === undefined) return;
    stats.set(path, found);
    if (!found.isDirectory()) {
      local.set(path, (await readContent(file, found)) ?? FOREIGN);
      return;
    }
    local.set(path, DIRECTORY);
    await inDirectory(file, async (directory) => {
      for (const entry of await readdir(directory, { withFileTypes: true })) {
        const [child, at] = [join(directory, entry.name), `${path}/${entry.name}`];
        if (isKnown(at) || (entry.isFile() && BYTECODE.test(at))) await visit(child, at);
        else
          local.set(at, entry.isDirectory() && (await isHollow(child, at)) ? DIRECTORY : FOREIGN);
      }
    });
  };
  await visit(join(root, CONTENT_PATH), CONTENT_PATH);
  return { local, stats };
}

/** Reports whether a directory has only bytecode and directories. */
async function isHollow(file: string, path: string): Promise<boolean> {
  // A name that is not UTF-8 cannot be opened as a string.
  if (path.split('/').length > MAX_DEPTH || path.includes('\ufffd')) return false;
  return inDirectory(file, async (directory) => {
    for (const entry of await readdir(directory, { withFileTypes: true })) {
      const at = `${path}/${entry.name}`;
      const isHarmless = entry.isDirectory()
        ? await isHollow(join(directory, entry.name), at)
        : BYTECODE.test(at);
      if (!isHarmless) return false;
    }
    return true;
  });
}

/** Returns the content of a file or link as in a fingerprint, or undefined if it cannot have been shipped. */
export async function readContent(file: string, stats: Stats): Promise<string | undefined> {
  if (stats.isSymbolicLink()) return contentOf('link', await readlink(file, 'buffer'));
  const data = await readPlain(file, MAX_SHIPPED_BYTES);
  return data && contentOf('file', data);
}

/** Returns the content of a regular file, or undefined if it is missing, special or larger than `maxBytes`. */
export async function readPlain(path: string, maxBytes: number): Promise<Buffer | undefined> {
  if (!(await statOf(path))?.isFile()) return undefined;
  await using file = await open(path, constants.O_NOFOLLOW | constants.O_NONBLOCK);
  const stats = await file.stat();
  return stats.isFile() && stats.size <= maxBytes ? await file.readFile() : undefined;
}

export async function inDirectory<T>(
  path: string | Buffer,
  work: (directory: string) => Promise<T>,
): Promise<T> {
  await using handle = await open(path, constants.O_DIRECTORY | constants.O_NOFOLLOW);
  return await work(`/proc/self/fd/${handle.fd}`);
}

/** Calls `work` with a name for `path` in which only the last component can be a link. */
export function atPath<T>(
  root: string,
  path: string,
  work: (file: string) => Promise<T>,
): Promise<T> {
  const at = path.indexOf('/');
  if (at < 0) return work(join(root, path));
  return inDirectory(join(root, path.slice(0, at)), (directory) =>
    atPath(directory, path.slice(at + 1), work),
  );
}

export function statOf(path: string): Promise<Stats | undefined> {
  return lstat(path).catch(ifNotFound(undefined));
}

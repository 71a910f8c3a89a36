// Compares the files of a volume with those that it started with. The search stops at the first difference.

import type { Stats } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join, posix } from 'node:path';
import { finishAll } from '../../../../shared/async/finish-all.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import { type Bases, DIRECTORY } from '../merge.ts';
import { atPath, inDirectory, statOf } from './volume-tree.ts';

/** The files that a volume started with. Paths are relative to the volume's root, whose own path is empty. */
export type Original = Readonly<{
  /** The possible contents of each path. */
  contents: Bases;
  /** The names in each directory whose absence is a change. */
  children: ReadonlyMap<string, readonly string[]>;
  /** Reports whether a file or a link is unchanged. `file` is its name for system calls. */
  matches(path: string, stats: Stats, file: string): Promise<boolean>;
}>;

export type Search = Readonly<{
  root: string;
  original: Original;
  /** The search does not enter an ignored directory. */
  isIgnored(path: string, isDirectory: boolean): boolean;
  /** Called before a directory is read. `opened` is its name for system calls, and is valid only during the call. */
  onDirectory?(path: string, opened: string): void;
  /** Called for a path that does not exist. */
  onMissing?(path: string): void;
}>;

/** A tree that exceeds one of these limits counts as changed. */
const MAX_DEPTH = 200;
const MAX_NEW_DIRECTORIES = 1_000;
/** Small files are compared concurrently, which saves most of the waits for Node's I/O threads. */
const BATCH = 32;
const MAX_BATCHED_BYTES = 256 << 10;

/** Returns the names in each directory of a list of paths. */
export function childrenOf(paths: Iterable<string>): Map<string, string[]> {
  const byParent = Map.groupBy(paths, (path) => path.slice(0, Math.max(0, path.lastIndexOf('/'))));
  return new Map(
    Array.from(byParent, ([parent, own]) => [parent, own.map((path) => posix.basename(path))]),
  );
}

/**
 * Reports whether a file at or below `start` was added, changed or removed. Ignores owners and modes, which many images set
 * at startup, sockets and pipes, and new empty directories, which can be mount points.
 */
export async function hasChanged(search: Search, start = ''): Promise<boolean> {
  const { root, original, isIgnored, onDirectory, onMissing } = search;
  let newDirectories = 0;
  const isLost = (path: string): boolean => {
    onMissing?.(path);
    // A name that is not UTF-8 cannot be opened as a string.
    if (path.includes('\ufffd')) return true;
    const parent = path.slice(0, Math.max(0, path.lastIndexOf('/')));
    const contents = original.contents.get(path);
    if (!contents || !original.children.get(parent)?.includes(posix.basename(path))) return false;
    return !isIgnored(path, contents.includes(DIRECTORY));
  };
  const inChildren = async (path: string, directory: string): Promise<boolean> => {
    onDirectory?.(path, directory);
    const present = await readdir(directory);
    const names = [...new Set([...present, ...(original.children.get(path) ?? [])])];
    for (let at = 0; at < names.length; at += BATCH) {
      const later: (() => Promise<boolean>)[] = [];
      // All calls must have ended before the directory is closed, because its descriptor is in their paths.
      const changes = await finishAll(
        names.slice(at, at + BATCH).map(async (name) => {
          const stats = await statOf(join(directory, name));
          const compare = () => visit(join(path, name), join(directory, name), stats);
          if (!stats || (!stats.isDirectory() && stats.size <= MAX_BATCHED_BYTES)) return compare();
          later.push(compare);
          return false;
        }),
      );
      if (changes.includes(true)) return true;
      for (const compare of later) if (await compare()) return true;
    }
    return false;
  };
  const differs = async (path: string, file: string, stats: Stats): Promise<boolean> => {
    const contents = original.contents.get(path);
    if (path !== '' && isIgnored(path, stats.isDirectory())) return false;
    if (stats.isFile() || stats.isSymbolicLink())
      return !(await original.matches(path, stats, file));
    if (!stats.isDirectory()) return contents !== undefined;
    if (contents === undefined) newDirectories += 1;
    else if (!contents.includes(DIRECTORY)) return true;
    if (newDirectories > MAX_NEW_DIRECTORIES || path.split('/').length > MAX_DEPTH) return true;
    return inDirectory(file, (directory) => inChildren(path, directory));
  };
  const visit = async (path: string, file: string, stats: Stats | undefined): Promise<boolean> =>
    (stats && (await differs(path, file, stats).catch(ifNotFound(undefined)))) ?? isLost(path);
  const found = await atPath(root, start, async (file) =>
    visit(start, file, await statOf(file)),
  ).catch(ifNotFound(undefined));
  return found ?? isLost(start);
}

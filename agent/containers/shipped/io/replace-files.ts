// Executes the replacements of a merge, while containers can still change the volume.

import { constants, type Stats } from 'node:fs';
import { link, open, readdir, rename, rmdir, unlink } from 'node:fs/promises';
import { ShoalError } from '../../../../shared/errors.ts';
import { BYTECODE, type Replacement } from '../merge.ts';
import type { Attributes } from '../record.ts';
import { atPath, inDirectory, statOf } from './volume-tree.ts';

/** The errors that mean that a container has changed a path since it was read. */
const RACES = ['ENOENT', 'ENOTDIR', 'EISDIR', 'ELOOP', 'EEXIST', 'ENOTEMPTY'];

/** Runs `work`. Throws ShoalError `unavailable` if a container has interfered, so that the task tries again. */
export async function reportingRaces<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    const { code = '', path = '', dest = '' } = error as NodeJS.ErrnoException & { dest?: string };
    const isInVolume = [path, dest].some((name) => String(name).startsWith('/proc/self/fd/'));
    throw RACES.includes(code) && isInVolume ? changed(error) : error;
  }
}

/**
 * Puts `staged` in the place of a path, or removes the path if nothing is staged. `seen` is the state of the path on which
 * the decision was based. A directory must have no files left, unless the replacement is forced.
 */
export function replacePath(
  root: string,
  { path, isForced }: Replacement,
  seen: Stats | undefined,
  staged: string | undefined,
): Promise<void> {
  return atPath(root, path, async (file) => {
    const isTree = staged !== undefined && (await statOf(staged))?.isDirectory();
    const now = await statOf(file);
    const isOther = now !== undefined && !now.isDirectory() && !isSameFile(now, seen);
    if (isOther && !isForced) throw changed();
    if (now?.isDirectory()) await removeDirectory(Buffer.from(file), path, isForced);
    else if (now !== undefined && staged !== undefined && !isTree) return rename(staged, file);
    else if (now !== undefined) await unlink(file);
    // Unlike `rename`, `link` fails if a container has just created the file.
    if (staged !== undefined) await (isTree ? rename : link)(staged, file);
  });
}

/** Sets the mode and the owner of a file or directory, unless it has been replaced. */
export function setAttributes(
  root: string,
  path: string,
  seen: Stats,
  wanted: Attributes,
): Promise<void> {
  return atPath(root, path, async (file) => {
    await using handle = await open(file, constants.O_NOFOLLOW | constants.O_NONBLOCK);
    if ((await handle.stat()).ino !== seen.ino) throw changed();
    await handle.chown(wanted.uid, wanted.gid);
    await handle.chmod(wanted.mode);
  });
}

/** Names are buffers, because those that tasks have chosen may not be UTF-8. */
async function removeDirectory(file: Buffer, path: string, isForced: boolean): Promise<void> {
  await inDirectory(file, async (directory) => {
    for (const entry of await readdir(directory, { withFileTypes: true, encoding: 'buffer' })) {
      const child = Buffer.concat([Buffer.from(`${directory}/`), entry.name]);
      const at = `${path}/${entry.name}`;
      if (entry.isDirectory()) await removeDirectory(child, at, isForced);
      else if (isForced || BYTECODE.test(at)) await unlink(child);
      else throw changed();
    }
  });
  await rmdir(file);
}

const isSameFile = (now: Stats, seen: Stats | undefined) =>
  now.ino === seen?.ino && now.size === seen.size && now.ctimeMs === seen.ctimeMs;

const changed = (cause?: unknown) =>
  new ShoalError('unavailable', 'a container has changed the files during their update', { cause });

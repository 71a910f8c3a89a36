// Hides the differences between Windows and the other systems on which the client runs.
import { readlinkSync, type Stats } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { withSlashes } from '../../../shared/project/compose/paths.ts';
import { linkFromWindows, modeFromWindows } from '../windows.ts';

export const IS_WINDOWS = process.platform === 'win32';

/** Returns the permission bits that a local file gets in a container. */
export const modeOf = ({ mode }: Stats) => (IS_WINDOWS ? modeFromWindows(mode) : mode & 0o7777);

/** Returns the target that a local symbolic link gets in a container. */
export function linkTargetOf(path: string): Buffer {
  return IS_WINDOWS
    ? Buffer.from(linkFromWindows(readlinkSync(path)))
    : readlinkSync(path, 'buffer');
}

/** Replaces the separators of a local path with slashes. Except on Windows, a backslash is part of a file name. */
export const slashed = (path: string) => (IS_WINDOWS ? withSlashes(path) : path);

/** Returns a relative local path in the form that the daemon uses for the files of a build context. */
export const contextPathOf = (path: string) => slashed(path).replace(/^(\.\/)+/, '');

/** Returns the directory in the user's cache for one kind of file. */
export function cacheDirectory(kind: string): string {
  const cache = process.env.XDG_CACHE_HOME || process.env.LOCALAPPDATA || join(homedir(), '.cache');
  return join(cache, 'shoal', kind);
}

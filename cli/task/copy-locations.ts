import { isWindowsPath } from '../../shared/project/compose/paths.ts';
import { UsageError } from '../command-line/arguments.ts';

export type CopyLocation =
  /** A tar archive on standard input or output. */
  | Readonly<{ kind: 'tar' }>
  | Readonly<{ kind: 'local'; path: string }>
  | Readonly<{ kind: 'task'; task: string; path: string }>;

/**
 * Parses a source or destination of `cp`. `web.1:/etc/hosts` is a path in a task. An argument that starts with `/` or
 * `.` is a local path, even if it contains a colon. So is an absolute Windows path on Windows.
 */
export function parseLocation(text: string, isWindows = false): CopyLocation {
  if (text === '-') return { kind: 'tar' };
  if (isWindows && isWindowsPath(text)) return { kind: 'local', path: text };
  const [, task, path] = /^([^/.:][^/:]*):(.*)$/s.exec(text) ?? [];
  if (task === undefined || path === undefined) return { kind: 'local', path: text };
  if (path === '') throw new UsageError(`"${text}" has no path: use ${task}:/path`);
  return { kind: 'task', task, path: path.startsWith('/') ? path : `/${path}` };
}

/** File information about a path in a container. */
export type PathStat = Readonly<{ mode: number; linkTarget: string }>;

/** The directory bit in Go's `fs.FileMode`. */
const DIRECTORY_BIT = 2 ** 31;
export const isDirectory = ({ mode }: PathStat) => Math.floor(mode / DIRECTORY_BIT) % 2 === 1;

/** Reports whether a path ends in `/.`, which selects the contents of a directory instead of the directory itself. */
export const isContent = (path: string) => /(^|\/)\.\/?$/.test(path);

/**
 * Returns the destination directory in the container and the name that the copied file or directory gets in it.
 * `existing` describes the existing destination, if any. An empty name means that only the directory's contents are
 * copied. Throws in the same cases as `docker cp`.
 */
export function resolveDestination(
  path: string,
  existing: PathStat | undefined,
  source: Readonly<{ name: string; isDirectory: boolean; isContent: boolean }>,
): Readonly<{ directory: string; name: string }> {
  if (existing !== undefined && isDirectory(existing)) {
    return { directory: path, name: source.isContent ? '' : source.name };
  }
  if (existing !== undefined && source.isDirectory) {
    throw new Error(`cannot copy a directory to ${path}: the destination is a file`);
  }
  if (existing === undefined && !source.isDirectory && path.endsWith('/')) {
    throw new Error(`cannot copy to ${path}: no such directory`);
  }
  const plain = path.replace(/\/+$/, '');
  const slash = plain.lastIndexOf('/');
  return { directory: plain.slice(0, slash) || '/', name: plain.slice(slash + 1) };
}

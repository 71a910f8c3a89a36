// File operations on paths that users choose, such as bind sources and paths in settings. Each one throws
// `UnresponsivePathError` if the file system hangs. A path that cannot hang is accessed without a child process.
import { createReadStream } from 'node:fs';
import { mkdir, opendir, realpath, stat } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { readTextFile, TEXT_MAX_BYTES } from '../text/io/text-file.ts';
import { errorCause } from './coreutils.ts';
import { canHang, hangableMountsIn } from './file-systems.ts';
import { type PathOptions, runCheckedOnPath, runOnPath } from './run-on-path.ts';
import { exitReason, type ProgramResult } from './run-program.ts';

export type UserPath = Readonly<{
  /** The path without symbolic links. */
  real: string;
  isDirectory: boolean;
  /** Changes whenever the file is modified or replaced. */
  version: string;
}>;

export type FreeSpace = Readonly<{ sizeBytes: number; usedBytes: number; freeBytes: number }>;

/** The messages of coreutils for the error codes that callers distinguish. */
const ERROR_CODES: Readonly<Record<string, string>> = {
  'No such file or directory': 'ENOENT',
  'Not a directory': 'ENOTDIR',
  'Is a directory': 'EISDIR',
  'Permission denied': 'EACCES',
  'Too many levels of symbolic links': 'ELOOP',
  'Invalid argument': 'EINVAL',
  'Operation not supported': 'ENOTSUP',
  'Operation not permitted': 'EPERM',
  'No space left on device': 'ENOSPC',
  'Disk quota exceeded': 'EDQUOT',
};
const MISSING = ['ENOENT', 'ENOTDIR', 'ELOOP'];
const LOST_FOUND = 'lost+found';
const MAX_EMPTY_DIRECTORIES = 1_000;
const LOOK_UP = `stat -L --printf '%F\\n%i %s %y\\n' -- "$1" && exec realpath -z -- "$1"`;
/** How long a list, such as `docker system df`, waits for one file system. */
export const PROBE_TIMEOUT_MS = 5_000;

/** Looks up a path and follows symbolic links. Returns undefined if it does not exist. */
export async function lookUpPath(
  path: string,
  options?: PathOptions,
): Promise<UserPath | undefined> {
  try {
    if (!canHang(path)) {
      const [found, real] = await Promise.all([stat(path, { bigint: true }), realpath(path)]);
      const version = `${found.ino} ${found.size} ${found.mtimeNs}`;
      return { real, isDirectory: found.isDirectory(), version };
    }
    const output = await outputOf(path, 'sh', ['-c', LOOK_UP, 'sh', path], {
      ...options,
      killsGroup: true,
    });
    const [type, version = '', ...real] = output.slice(0, -1).split('\n');
    return { real: real.join('\n'), isDirectory: type === 'directory', version };
  } catch (error) {
    if (MISSING.includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}

/** Creates a directory and its missing parents. */
export async function createUserDirectory(path: string, options?: PathOptions): Promise<void> {
  if (canHang(path)) await outputOf(path, 'mkdir', ['-p', '--', path], options);
  else await mkdir(path, { recursive: true });
}

/** Reports whether a directory is missing, or has nothing but the `lost+found` of a new file system. A file is not empty. */
export async function isEmptyUserDirectory(path: string): Promise<boolean> {
  const found = await lookUpPath(path);
  if (found === undefined || !found.isDirectory) return found === undefined;
  if (canHang(path)) {
    const first = ['-mindepth', '1', '-maxdepth', '1', '!', '-name', LOST_FOUND, '-print', '-quit'];
    return (await outputOf(path, 'find', [found.real, ...first])) === '';
  }
  for await (const { name } of await opendir(path)) if (name !== LOST_FOUND) return false;
  return true;
}

/**
 * Reports whether a path is a file or a link, or a directory with one below it. Empty directories are no content, because
 * programs and mounts create them. A tree with too many directories counts as content.
 */
export async function hasFiles(path: string, options?: PathOptions): Promise<boolean> {
  if (hangableMountsIn(path).length > 0) {
    if ((await lookUpPath(path, options)) === undefined) return false;
    const first = ['(', '-type', 'f', '-o', '-type', 'l', ')', '-print', '-quit'];
    return (
      (await outputOf(path, 'find', ['-H', path, '-ignore_readdir_race', ...first], options)) !== ''
    );
  }
  const directories = [path];
  for (const directory of directories) {
    if (directories.length > MAX_EMPTY_DIRECTORIES) return true;
    try {
      for await (const entry of await opendir(directory)) {
        if (entry.isFile() || entry.isSymbolicLink()) return true;
        if (entry.isDirectory()) directories.push(`${directory}/${entry.name}`);
      }
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENOTDIR') return (await stat(directory)).isFile();
      if (code !== 'ENOENT') throw error;
    }
  }
  return false;
}

/** Reports whether anything in a directory was created, modified, renamed or deleted after a time. */
export async function hasChangedSince(path: string, sinceMs: number): Promise<boolean> {
  const args = ['-H', path, '-newerct', `@${sinceMs / 1000}`, '-print', '-quit'];
  return (await outputOf(path, 'find', args)) !== '';
}

/** Reads a small file. Throws an error with a `code`, like `readFile`. */
export function readUserFile(path: string): Promise<Buffer> {
  return buffer(contentOf(path));
}

/** Reads a text file, like `readTextFile`. */
export function readUserText(path: string): ReturnType<typeof readTextFile> {
  return readTextFile(path, contentOf);
}

/** Returns the size and the usage of the file system that contains `path`. */
export async function spaceAt(path: string, options?: PathOptions): Promise<FreeSpace> {
  const output = await runCheckedOnPath(path, 'stat', spaceArguments(path), options);
  const [blockBytes = 0, blocks = 0, free = 0, available = 0] = output.split(' ').map(Number);
  return {
    sizeBytes: blocks * blockBytes,
    usedBytes: (blocks - free) * blockBytes,
    freeBytes: available * blockBytes,
  };
}

/**
 * Throws if the file system of `path` does not respond. Call it before work that no child process can do, or that has a
 * long deadline. It requests the free space, because the kernel can answer a lookup from its cache.
 */
export async function requireResponding(path: string, options?: PathOptions): Promise<void> {
  if (canHang(path)) await runOnPath(path, 'stat', spaceArguments(path), options);
}

/** Like `requireResponding`, but also checks the mounts below `path`. */
export async function requireTreeResponding(path: string, options?: PathOptions): Promise<void> {
  const below = hangableMountsIn(path).map(({ point }) => point);
  const paths = new Set(
    below.map((point) => (point.startsWith(`${path}/`) || !canHang(path) ? point : path)),
  );
  await Promise.all([...paths].map((each) => requireResponding(each, options)));
}

/** Returns the error code, such as ENOENT, that a program of coreutils has reported last. */
export function errorCodeOf({ stderr }: Pick<ProgramResult, 'stderr'>): string | undefined {
  return ERROR_CODES[errorCause(stderr)];
}

const spaceArguments = (path: string) => ['-f', '-c', '%S %b %f %a', '--', path];

async function* contentOf(path: string): AsyncGenerator<Uint8Array> {
  if (!canHang(path)) return yield* createReadStream(path);
  // The output is text, but the file can have any encoding. The exit status of `head` is lost in the pipe.
  const script = `head -c ${TEXT_MAX_BYTES + 1} -- "$1" | base64`;
  const result = await runOnPath(path, 'sh', ['-c', script, 'sh', path], { killsGroup: true });
  if (result.status !== 0 || result.stderr !== '') throw fileError(result);
  yield Buffer.from(result.stdout, 'base64');
}

async function outputOf(...call: Parameters<typeof runOnPath>): Promise<string> {
  const result = await runOnPath(...call);
  if (result.status !== 0) throw fileError(result);
  return result.stdout;
}

/** Returns an error that has the `code` of Node's file errors if the cause is known. */
function fileError(result: ProgramResult): Error {
  const message = result.stderr.trim() || exitReason(result);
  return Object.assign(new Error(message), { code: errorCodeOf(result) });
}

/** Reports whether a file in the top four levels of a directory was modified after a time. Names can be excluded by patterns. */
export async function hasNewerFile(
  path: string,
  sinceMs: number,
  excluded: readonly string[],
  options?: PathOptions,
): Promise<boolean> {
  const tests = [
    '-type',
    'f',
    '-newermt',
    `@${sinceMs / 1000}`,
    ...excluded.flatMap((name) => ['!', '-name', name]),
  ];
  const args = ['-H', path, '-maxdepth', '4', '-ignore_readdir_race', ...tests, '-print', '-quit'];
  return (await outputOf(path, 'find', args, options)) !== '';
}

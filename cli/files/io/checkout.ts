// Finds the Git checkout that contains a project.

import { execFileSync } from 'node:child_process';
import { realpathSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative, sep } from 'node:path';

export type Checkout = Readonly<{
  /** The real path of the repository's root. */
  root: string;
  /** The hash of the commit that is checked out. */
  commit: string;
  /** Reports whether Git tracks the file at a real path, or a file in the directory at that path. */
  isCommitted(path: string): boolean;
}>;

/**
 * A clone can belong to another user, as in a CI container. Git then refuses to read it, because its configuration can
 * name programs. These options allow the reading, and turn off the settings with which the commands below run one.
 */
const OPTIONS = ['safe.directory=*', 'core.fsmonitor=false'];
/**
 * A partial clone fetches missing objects, which runs the program that its remote names. Its configuration can override
 * the option `protocol.allow`, but not this variable.
 */
const NO_TRANSPORTS = { GIT_ALLOW_PROTOCOL: 'none' };

let downloaded: Checkout | undefined;

/** Declares that this process deploys a downloaded commit, which has no `.git` directory and no other files. */
export function useDownloadedCommit(root: string, commit: string): void {
  const isCommitted = (path: string) => {
    const inside = relative(root, path);
    return inside.split(sep)[0] !== '..' && !isAbsolute(inside);
  };
  downloaded = { root, commit, isCommitted };
}

/** Returns undefined outside a clone, before its first commit, and without Git. */
export function checkoutOf(directory: string): Checkout | undefined {
  if (downloaded !== undefined) return downloaded;
  const [top, commit] = git(directory, 'rev-parse', '--show-toplevel', 'HEAD')?.split('\n') ?? [];
  if (!top || !commit) return undefined;
  const root = realpathSync(top);
  let paths: ReadonlySet<string> | undefined;
  const isCommitted = (path: string) => {
    paths ??= trackedPaths(root);
    return paths.has(path);
  };
  return { root, commit, isCommitted };
}

/** Returns the root of the clone that contains a directory, or undefined outside a clone and without Git. */
export function cloneRoot(directory: string): string | undefined {
  return git(directory, 'rev-parse', '--show-toplevel')?.replace(/\r?\n$/, '');
}

/** Reports whether Git tracks an existing file. Returns undefined if the file is in no checkout. */
export function isTracked(path: string): boolean | undefined {
  const own = trackedName(path);
  return checkoutOf(dirname(own))?.isCommitted(own);
}

/** Returns the existing files that a checkout lacks. That includes the files outside of its root. */
export function untrackedIn({ isCommitted }: Checkout, paths: readonly string[]): string[] {
  return paths.filter((path) => !isCommitted(trackedName(path)));
}

/** Git tracks a symbolic link by its own name, so only the directory is resolved. */
function trackedName(path: string): string {
  return join(realpathSync(dirname(path)), basename(path));
}

function trackedPaths(root: string): Set<string> {
  const listed = git(root, 'ls-files', '-z', '--recurse-submodules');
  if (listed === undefined)
    throw new Error(`cannot list the files that Git tracks: check "git ls-files" in ${root}`);
  const paths = new Set([root]);
  for (const name of listed.split('\0').filter(Boolean))
    for (let path = join(root, name); !paths.has(path); path = dirname(path)) paths.add(path);
  return paths;
}

/** Returns the output of a Git command, or undefined if it fails. */
function git(cwd: string, ...args: string[]): string | undefined {
  try {
    return execFileSync('git', [...OPTIONS.flatMap((option) => ['-c', option]), ...args], {
      cwd,
      env: { ...process.env, ...NO_TRANSPORTS },
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
      timeout: 30_000,
      maxBuffer: 256 << 20,
    });
  } catch {
    return undefined;
  }
}

import { closeSync, constants, fstatSync, openSync, readFileSync, readlinkSync } from 'node:fs';
import { ShoalError } from '../../../../../shared/errors.ts';

/** Linux flag that opens a reference to a file without read or write access. Node does not define it. */
const O_PATH = 0o10000000;
const MAX_LINKS = 40;

/**
 * Opens a path under `root` with O_PATH, even while a container modifies the files. The descriptor can be used for stat
 * or mount, but not for reading. Each component is opened relative to the previous descriptor, so a symlink that is
 * swapped in later has no effect.
 *
 * If `isRoot` is set, `root` is the container's root and symlinks resolve against it. Otherwise, a path that escapes
 * `root` throws `invalid-argument`. System errors are passed through.
 */
export function openBeneath(root: string, path: string, { isRoot }: { isRoot: boolean }): number {
  const opened = [openSync(root, O_PATH | constants.O_DIRECTORY)];
  const leave = (count: number) => {
    for (const file of opened.splice(count)) closeSync(file);
  };
  try {
    let left = path.split('/');
    let links = 0;
    while (left.length > 0) {
      const [name = '', ...rest] = left;
      left = rest;
      if (name === '' || name === '.') continue;
      if (name === '..') {
        if (opened.length === 1 && !isRoot) throw escapeError(path);
        leave(Math.max(1, opened.length - 1));
        continue;
      }
      const at = `/proc/self/fd/${opened.at(-1)}/${name}`;
      const next = openSync(at, O_PATH | constants.O_NOFOLLOW);
      opened.push(next);
      if (!fstatSync(next).isSymbolicLink()) continue;
      leave(opened.length - 1);
      links += 1;
      if (links > MAX_LINKS)
        throw new ShoalError('invalid-argument', `${path}: too many levels of symbolic links`);
      const target = readlinkSync(at);
      if (target.startsWith('/')) {
        if (!isRoot) throw escapeError(path);
        leave(1);
      }
      left = [...target.split('/'), ...left];
    }
    return opened.pop() as number;
  } finally {
    leave(0);
  }
}

/**
 * Reads a file from a running container's root. Returns an empty string unless it is a regular file of at most
 * `maxBytes`.
 */
export function readBeneath(root: string, path: string, maxBytes: number): string {
  let file: number;
  try {
    file = openBeneath(root, path, { isRoot: true });
  } catch {
    return '';
  }
  try {
    const stat = fstatSync(file);
    return stat.isFile() && stat.size <= maxBytes
      ? readFileSync(`/proc/self/fd/${file}`, 'utf8')
      : '';
  } finally {
    closeSync(file);
  }
}

function escapeError(path: string): ShoalError {
  return new ShoalError(
    'invalid-argument',
    `${path}: a symbolic link points outside the base directory`,
  );
}

import { ShoalError } from '../../../shared/errors.ts';
import { kindOf } from './file-modes.ts';
import type { Stat } from './packets.ts';

const NAME_MAX_BYTES = 255;
const PATH_MAX_CHARACTERS = 4_000;

/**
 * Validates a client's file listing. Each path must appear once, in walk order, and below a directory that was listed
 * earlier. This guarantees that no path traverses a symlink that could lead outside the context. Only the ancestors of
 * the last path are kept in memory.
 */
export class ListingCheck {
  #last = '';
  /** Paths of the directories that enclose the last entry, outermost first. */
  #directories: string[] = [];

  /** Validates the next entry. Throws ShoalError `invalid-argument`. */
  add({ path, mode }: Stat): void {
    const names = path.split('/');
    if (path.length > PATH_MAX_CHARACTERS || !names.every(isName)) {
      throw invalidEntry(path, 'the path is outside the build context');
    }
    if (this.#last !== '' && comparePaths(this.#last, path) >= 0) {
      throw invalidEntry(path, 'the path is a duplicate or out of order');
    }
    const depth = names.length - 1;
    const parent = names.slice(0, depth).join('/');
    if (depth > 0 && this.#directories[depth - 1] !== parent) {
      throw invalidEntry(path, 'the parent path is not a directory');
    }
    this.#directories.length = depth;
    if (kindOf(mode) === 'folder') this.#directories.push(path);
    this.#last = path;
  }
}

/** Compares paths in depth-first walk order, with the names in each directory sorted bytewise. */
export function comparePaths(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let at = 0; at < length; at++) {
    const left = a.charCodeAt(at);
    const right = b.charCodeAt(at);
    if (left !== right) return rank(left) - rank(right);
  }
  return a.length - b.length;
}

/** Ranks a UTF-16 code unit in UTF-8 byte order. `/` ends a name, so it sorts first. */
function rank(unit: number): number {
  if (unit === 0x2f) return -1;
  if (unit < 0xd800) return unit;
  return unit < 0xe000 ? unit + 0x2000 : unit - 0x800;
}

function isName(name: string): boolean {
  if (name === '' || name === '.' || name === '..' || name.includes('\0')) return false;
  return name.length <= NAME_MAX_BYTES / 4 || Buffer.byteLength(name) <= NAME_MAX_BYTES;
}

function invalidEntry(path: string, reason: string): ShoalError {
  return new ShoalError('invalid-argument', `the client sent the file "${path}", but ${reason}`);
}

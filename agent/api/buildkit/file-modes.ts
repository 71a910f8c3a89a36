/** Bits of Go's FileMode. Only its lowest 9 bits, the permissions, match a Unix mode. */
const DIRECTORY = 2 ** 31;
const SYMLINK = 2 ** 27;
const DEVICE = 2 ** 26;
const FIFO = 2 ** 25;
const SOCKET = 2 ** 24;
const SETUID = 2 ** 23;
const SETGID = 2 ** 22;
const CHARACTER_DEVICE = 2 ** 21;
const STICKY = 2 ** 20;
const IRREGULAR = 2 ** 19;

export type FileKind = 'folder' | 'file' | 'symlink' | 'special';

const S_IFMT = 0o170000;
const S_IFDIR = 0o040000;
const S_IFLNK = 0o120000;
const S_IFREG = 0o100000;

export function kindOf(mode: number): FileKind {
  if (hasBit(mode, DIRECTORY)) return 'folder';
  if (hasBit(mode, SYMLINK)) return 'symlink';
  const isSpecial = [DEVICE, FIFO, SOCKET, CHARACTER_DEVICE, IRREGULAR].some((bit) =>
    hasBit(mode, bit),
  );
  return isSpecial ? 'special' : 'file';
}

/** Returns the 12 permission bits that chmod accepts. */
export function permissionsOf(mode: number): number {
  const extra =
    (hasBit(mode, SETUID) ? 0o4000 : 0) +
    (hasBit(mode, SETGID) ? 0o2000 : 0) +
    (hasBit(mode, STICKY) ? 0o1000 : 0);
  return (mode & 0o777) + extra;
}

/** Converts `st_mode` to a Go FileMode. Devices and pipes are all marked as irregular files. */
export function goMode(mode: number): number {
  const kind = mode & S_IFMT;
  const type = { [S_IFDIR]: DIRECTORY, [S_IFLNK]: SYMLINK, [S_IFREG]: 0 }[kind] ?? IRREGULAR;
  const extra =
    (mode & 0o4000 ? SETUID : 0) + (mode & 0o2000 ? SETGID : 0) + (mode & 0o1000 ? STICKY : 0);
  return type + extra + (mode & 0o777);
}

/** Tests a bit arithmetically, because JavaScript's bitwise operators treat bit 31 as the sign. */
function hasBit(mode: number, bit: number): boolean {
  return Math.floor(mode / bit) % 2 === 1;
}

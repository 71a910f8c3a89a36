// Determines whether a path can hang, without accessing any file system that can.

import { lstatSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { contains, type MountEntry, parseMountinfo } from '../linux/mountinfo.ts';

/** A mount that can stop responding. `id` changes if the file system is mounted again. */
export type HangableMount = Readonly<{ id: string; point: string }>;

/** File systems that have neither a server nor a disk. */
const IN_MEMORY = new Set(
  `binfmt_misc bpf cgroup cgroup2 configfs debugfs devpts devtmpfs efivarfs fusectl hugetlbfs mqueue nsfs proc pstore
  ramfs rootfs securityfs selinuxfs sysfs tmpfs tracefs`.split(/\s+/),
);
const MAX_LINKS = 40;

/** The devices of the root file system and of the state directory. If they hang, a daemon cannot work anyway. */
let ownDevices: Set<string> | undefined;
let ownTable: Readonly<{ text: string; mounts: readonly MountEntry[] }> | undefined;

/** Declares that this process depends on the file systems that lead to `directory`, so it can access them directly. */
export function dependOnDirectory(directory: string): void {
  const real = realpathSync(directory);
  for (const { point, device } of mountTable('self'))
    if (contains(point, real)) trustedDevices().add(device);
}

/** Returns the mounts of a process that can hang. The root file system of a container does not count. */
export function hangableMounts(pid: number | 'self' = 'self'): HangableMount[] {
  const trusted = trustedDevices();
  return mountTable(pid).filter(
    ({ point, device, type }) => point !== '/' && !IN_MEMORY.has(type) && !trusted.has(device),
  );
}

/**
 * Returns the mount that a lookup of `path` can hang on, or undefined if this process can safely access the path.
 * Symbolic links are followed up to that mount.
 */
export function hangableMountOf(
  path: string,
  mounts = hangableMounts(),
): HangableMount | undefined {
  const found = walk(path, mounts);
  return typeof found === 'string' ? undefined : found;
}

/** Returns the mounts that a walk through the tree at `path` can hang on. */
export function hangableMountsIn(path: string, mounts = hangableMounts()): HangableMount[] {
  const found = walk(path, mounts);
  if (typeof found !== 'string')
    return [found, ...mounts.filter(({ id, point }) => id !== found.id && contains(path, point))];
  return mounts.filter(({ point }) => contains(found, point));
}

/** Returns the type of the file system that has `path`, such as `nfs4`, unless it is one that this process can access directly. */
export function fileSystemTypeOf(path: string): string | undefined {
  const mount = hangableMountOf(path);
  return mount && mountTable('self').findLast(({ point }) => point === mount.point)?.type;
}

/** Returns a path without the symbolic links that precede the first mount that can hang. */
export function partlyResolved(path: string, mounts = hangableMounts()): string {
  return resolve(path, mounts).path;
}

export function canHang(path: string): boolean {
  return hangableMountOf(path) !== undefined;
}

/** Returns the resolved path, or the mount at which the resolution had to stop. */
function walk(path: string, mounts: readonly HangableMount[]): string | HangableMount {
  const resolved = resolve(path, mounts);
  return resolved.mount ?? resolved.path;
}

/** Resolves a path one component at a time, and stops at a mount that can hang. */
function resolve(
  path: string,
  mounts: readonly HangableMount[],
): Readonly<{ path: string; mount?: HangableMount }> {
  let done = path.startsWith('/') ? '/' : process.cwd();
  const left = path.split('/');
  for (let links = 0; left.length > 0 && links <= MAX_LINKS; ) {
    const next = join(done, left.shift() ?? '');
    if (mounts.some(({ point }) => contains(point, next))) {
      // The innermost mount is the likeliest to be the one that is accessed.
      const whole = join(next, ...left);
      const mount = mounts
        .filter(({ point }) => contains(point, whole) || contains(point, next))
        .reduce((outer, mount) => (mount.point.length < outer.point.length ? outer : mount));
      return { path: whole, mount };
    }
    const target = linkTarget(next);
    if (target === undefined) done = next;
    // The links of a process can lead into another mount namespace, where their text does not apply.
    else if (/^\/proc\/\d+\//.test(next)) return { path: next, mount: { id: next, point: next } };
    else {
      links += 1;
      if (target.startsWith('/')) done = '/';
      left.unshift(...target.split('/'));
    }
  }
  return { path: done };
}

function linkTarget(path: string): string | undefined {
  try {
    const isLink = lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink();
    return isLink ? readlinkSync(path) : undefined;
  } catch {
    return undefined; // The caller's own access fails at the same component, and reports the error.
  }
}

function trustedDevices(): Set<string> {
  ownDevices ??= new Set(
    mountTable('self').flatMap(({ point, device }) => (point === '/' ? device : [])),
  );
  return ownDevices;
}

/** Reads the table on every call, because a stale one would miss a mount that can hang. Only the parsing is cached. */
function mountTable(pid: number | 'self'): readonly MountEntry[] {
  const text = readFileSync(`/proc/${pid}/mountinfo`, 'utf8');
  if (pid !== 'self') return parseMountinfo(text);
  if (ownTable?.text !== text) ownTable = { text, mounts: parseMountinfo(text) };
  return ownTable.mounts;
}

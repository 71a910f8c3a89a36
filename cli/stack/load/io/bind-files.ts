import { lstatSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { join, posix } from 'node:path';
import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import { isWithin } from '../../../../shared/model/volume/bind-paths.ts';
import { mountPathOf, windowsPathOf } from '../../../../shared/project/compose/paths.ts';
import type { BindFiles, LocalFiles } from '../../../../shared/project/resolve/client.ts';
import {
  isLinkInside,
  MAX_SHIPPED_BYTES,
  MAX_SHIPPED_ENTRIES,
  SHIPPED_MODE_BITS,
  type ShippedEntry,
} from '../../../../shared/shipped/archive.ts';
import { pack } from '../../../../shared/shipped/io/package.ts';
import { fileReason } from '../../../../shared/text/io/text-file.ts';
import type { Checkout } from '../../../files/io/checkout.ts';
import { IS_WINDOWS, linkTargetOf, modeOf } from '../../../files/io/local-system.ts';
import { noteRead } from '../../../files/io/read-observer.ts';

/** Returns the bind sources of this machine. `isRemote` is true if the daemon is on another one. */
export function localBindFiles(isRemote: boolean, checkout?: Checkout): BindFiles {
  const read: BindFiles['read'] = (...source) => readLocalFiles(...source, checkout);
  return { isRemote, exists: existsLocally, read, pack };
}

/** Reports whether a mount path exists on this machine. A path that cannot be accessed counts as existing. */
function existsLocally(mountPath: string): boolean {
  const path = localPathOf(mountPath);
  if (path === undefined) return false;
  noteRead(path);
  try {
    return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ENOTDIR';
  }
}

/**
 * Reads a file or directory of the project in `directory`. The paths in `hollow` are read without their content. Throws
 * ShoalError `invalid-argument` if the files are unreadable or too large, or if a link leads `root` out of the project.
 */
function readLocalFiles(
  directory: string,
  root: string,
  hollow: readonly string[],
  checkout: Checkout | undefined,
): LocalFiles {
  const found: (Omit<ShippedEntry, 'data'> & { read: () => Uint8Array })[] = [];
  const notes: string[] = [];
  const omittedLinks: string[] = [];
  const committed = new Set<string>();
  let sizeBytes = 0;
  const visit = (file: string, path: string): void => {
    const stats = lstatSync(file);
    const { uid, gid } = stats;
    const entry = { path, mode: modeOf(stats) & SHIPPED_MODE_BITS, uid, gid };
    if (checkout?.isCommitted(file)) committed.add(path);
    const shown = posix.join(root, path);
    const isHollow = hollow.includes(shown);
    if (!isHollow && !stats.isSymbolicLink()) noteRead(file);
    const none = () => new Uint8Array();
    if (stats.isDirectory()) found.push({ ...entry, type: 'directory', read: none });
    else if (stats.isFile()) {
      found.push({ ...entry, type: 'file', read: isHollow ? none : () => readFileSync(file) });
      if (!isHollow) sizeBytes += stats.size;
      if (stats.mode & 0o6000) notes.push(`${shown} is shipped without its setuid and setgid bits`);
    } else if (!stats.isSymbolicLink()) {
      if (path === '') throw invalid(root, 'it is not a file or directory');
      notes.push(`${shown} is not shipped, because it is a device, socket or pipe`);
    } else if (isLinkInside(path, linkTargetOf(file).toString())) {
      found.push({ ...entry, type: 'link', read: () => linkTargetOf(file) });
    } else {
      omittedLinks.push(path);
      notes.push(`${shown} is not shipped, because it is a link that leaves ${root}`);
    }
    if (sizeBytes > MAX_SHIPPED_BYTES || found.length > MAX_SHIPPED_ENTRIES) {
      const limit = `${MAX_SHIPPED_BYTES >> 20} MiB and ${MAX_SHIPPED_ENTRIES} files`;
      throw invalid(
        root,
        `it exceeds the limit of ${limit}. Put the files in an image or a volume, or create the path on a node`,
      );
    }
    if (!stats.isDirectory() || isHollow) return;
    for (const name of readdirSync(file).sort()) visit(join(file, name), posix.join(path, name));
  };
  try {
    let base = directory;
    while (!isWithin(base, root)) base = posix.dirname(base);
    const real = realPathOf(root);
    if (!isWithin(mountPathOf(realPathOf(base)), mountPathOf(real)))
      throw invalid(root, `a link leads outside of the project, to ${real}`);
    visit(real, '');
    // Read the content last, so that files beyond the limit are refused quickly.
    const entries = found.map(({ read, ...entry }) => ({ ...entry, data: read() }));
    return { entries, notes, omittedLinks, committed };
  } catch (error) {
    if (isShoalError(error)) throw error;
    const { path = root } = error as NodeJS.ErrnoException;
    throw invalid(root, `cannot read ${path}: ${fileReason(error)}`);
  }
}

const localPathOf = (mountPath: string) => (IS_WINDOWS ? windowsPathOf(mountPath) : mountPath);

const realPathOf = (mountPath: string) => realpathSync(localPathOf(mountPath) ?? mountPath);

const invalid = (root: string, reason: string) =>
  new ShoalError('invalid-argument', `cannot ship ${root}: ${reason}`);

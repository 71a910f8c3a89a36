import { accessSync, closeSync, constants, openSync, statfsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { DiskUsage } from '../../../../shared/disk/pressure.ts';
import { isDiskFault, isOutOfSpace } from '../../../../shared/reasons/disk-errors.ts';

/** The metadata database of containerd, relative to its root directory. */
export const CONTAINERD_DATABASE = 'io.containerd.metadata.v1.bolt/meta.db';
/** The file of reserved space, relative to the state directory. */
export const RESERVE_FILE = 'reserve/space';

/** Returns the usage of the state directory, and of containerd's root if that is a separate file system. */
export function stateDisks(stateDir: string): DiskUsage[] {
  const root = join(stateDir, 'containerd');
  const disks = [diskUsage(stateDir, RESERVE_FILE)];
  try {
    const device = statSync(root, { throwIfNoEntry: false })?.dev;
    if (device !== undefined && device !== statSync(stateDir).dev) {
      disks.push(diskUsage(root, CONTAINERD_DATABASE));
    }
  } catch (error) {
    // A file system that has shut down fails every call.
    if (!isDiskFault(error)) throw error;
  }
  return disks;
}

/** `file` is a file below `path` that is opened to test for write access. It is not modified. */
export function diskUsage(path: string, file = RESERVE_FILE): DiskUsage {
  const { bsize, bavail, blocks, ffree, files } = statfsSync(path);
  return {
    path,
    freeBytes: bsize * bavail,
    totalBytes: bsize * blocks,
    freeInodes: ffree,
    totalInodes: files,
    isWritable: isWritable(path, file),
  };
}

function isWritable(directory: string, file: string): boolean {
  try {
    accessSync(directory, constants.W_OK);
    // After an error, ext4 can reject writes although the mount is still flagged read-write.
    closeSync(openSync(join(directory, file), 'r+'));
    return true;
  } catch (error) {
    return isOutOfSpace(error) || !isDiskFault(error);
  }
}

import { statfsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import type { FreeSpaceDeps } from '../free-space.ts';

/** Returns the space of the file system that holds a path of shoald. A missing path counts as its nearest parent. */
export const diskSpace: FreeSpaceDeps['read'] = (path) => {
  const device = statSync(path, { throwIfNoEntry: false })?.dev;
  if (device === undefined) return diskSpace(dirname(path));
  const { bsize, bavail, blocks, ffree, files } = statfsSync(path);
  return {
    device,
    freeBytes: bsize * bavail,
    totalBytes: bsize * blocks,
    freeInodes: ffree,
    totalInodes: files,
  };
};

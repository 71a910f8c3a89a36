import { statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import { keepingSpace, SMALL_FILE_BYTES } from '../../../shared/disk/keeping-space.ts';

/** Passes on the content of a backup file, and throws before it would fill the disk, because the client can run on a node. */
export function keepingSpaceAt(
  path: string,
  parts: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  return keepingSpace(parts, {
    async measure() {
      const { bsize, blocks, bavail } = await statfs(dirname(path));
      return { totalBytes: bsize * blocks, freeBytes: bsize * bavail, settings: {} };
    },
    uncheckedBytes: SMALL_FILE_BYTES,
    refusal: (why) => new Error(`cannot write ${path}: ${why}. Free space, or use another disk`),
  });
}

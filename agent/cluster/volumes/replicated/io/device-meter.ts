import { readFileSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { join } from 'node:path';
import type { DeviceMeter } from '../ports.ts';

/** Returns the meter of the copy that has `directory` in the run directory. */
export function deviceMeter(directory: string): DeviceMeter {
  return {
    requests(minor) {
      // The kernel's Documentation/block/stat.rst describes the fields.
      const fields = numbersIn(readFileSync(`/sys/block/drbd${minor}/stat`, 'utf8'));
      return { reads: fields[0] ?? 0, writes: fields[4] ?? 0, inFlight: fields[8] ?? 0 };
    },
    async space() {
      // ext4 serves this call from memory, so it does not block while I/O is frozen.
      const { bavail, blocks, bsize, ffree, files } = await statfs(join(directory, 'current/'));
      const freeBytes = Math.min(bavail, (blocks * ffree) / files) * bsize;
      return { usedBytes: blocks * bsize - freeBytes, freeBytes };
    },
  };
}

const numbersIn = (text: string) => text.trim().split(/\s+/).map(Number);

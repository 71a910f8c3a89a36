import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { DeviceMeter } from '../ports.ts';
import { tool } from './tool.ts';

/** Returns the meter of the copy that has `directory` in the run directory. */
export function deviceMeter(directory: string): DeviceMeter {
  return {
    requests(minor) {
      // The kernel's Documentation/block/stat.rst describes the fields.
      const fields = numbersIn(readFileSync(`/sys/block/drbd${minor}/stat`, 'utf8'));
      return { reads: fields[0] ?? 0, writes: fields[4] ?? 0, inFlight: fields[8] ?? 0 };
    },
    async usedShare() {
      const args = ['--file-system', '--format', '%a %b %d %c', join(directory, 'current/')];
      const [freeBlocks = 0, blocks = 1, freeInodes = 0, inodes = 1] = numbersIn(
        await tool('stat', args, { untimed: true }),
      );
      return 1 - Math.min(freeBlocks / blocks, freeInodes / inodes);
    },
  };
}

const numbersIn = (text: string) => text.trim().split(/\s+/).map(Number);

// Finds positions in a log file without reading all of it.
import type { FileHandle } from 'node:fs/promises';
import { BLOCK_BYTES, readBlock } from '../../../containers/runtime/streams/io/log-file.ts';
import { parseLogLine } from '../../../containers/runtime/streams/logs.ts';
import { NEWLINE, PART_BYTES } from './block-scanner.ts';

const HEAD_BYTES = 64;
/** Limits the search for the beginning of a split line. */
const MAX_LOOKBACK_BYTES = 1 << 20;

export async function readBytes(
  file: FileHandle,
  position: number,
  length: number,
): Promise<Buffer> {
  const { buffer, byteOffset, byteLength } = await readBlock(file, position, length);
  return Buffer.from(buffer, byteOffset, byteLength);
}

/** Returns the time of the first line that starts after `position`, if it is valid. */
export async function timeAfter(file: FileHandle, position: number): Promise<string | undefined> {
  const bytes = await readBytes(file, position, PART_BYTES + 2 * HEAD_BYTES);
  const start = bytes.indexOf(NEWLINE) + 1;
  return parseLogLine(bytes.subarray(start, start + HEAD_BYTES))?.at;
}

/** Returns a position at which a scan can start to find all lines that are later than `time`. */
export async function startAfter(file: FileHandle, size: number, time: string): Promise<number> {
  return time === '' ? 0 : lineStartBefore(file, (await bisect(file, size, time)).low);
}

/** Returns a position at which a scan can end to find all lines up to `time`. */
export async function endAfter(file: FileHandle, size: number, time: string): Promise<number> {
  return time === '' ? size : Math.min(size, (await bisect(file, size, time)).high + BLOCK_BYTES);
}

/** Returns the start of a line at or before `position`. It is not inside a split line, unless that is extremely long. */
export async function lineStartBefore(file: FileHandle, position: number): Promise<number> {
  let anyStart: number | undefined;
  for (let end = position; end > BLOCK_BYTES; end -= BLOCK_BYTES / 2) {
    if (anyStart !== undefined && position - end > MAX_LOOKBACK_BYTES) return anyStart;
    const from = end - BLOCK_BYTES;
    const block = await readBytes(file, from, BLOCK_BYTES);
    const open = new Set<number>();
    let closed: number | undefined;
    let start = block.indexOf(NEWLINE) + 1;
    for (
      let stop = block.indexOf(NEWLINE, start);
      stop >= 0;
      stop = block.indexOf(NEWLINE, start)
    ) {
      // While no line is open, only a long line can change that.
      const isRelevant = open.size > 0 || stop - start > PART_BYTES;
      const line = isRelevant ? parseLogLine(block.subarray(start, stop)) : undefined;
      if (line?.partial) open.add(line.stream);
      else if (line !== undefined) open.delete(line.stream);
      start = stop + 1;
      if (open.size === 0) closed = from + start;
    }
    if (closed !== undefined) return closed;
    anyStart ??= from + start;
  }
  return 0;
}

/** Narrows down where the times exceed `time`. It assumes that times do not decrease within a file. */
async function bisect(
  file: FileHandle,
  size: number,
  time: string,
): Promise<{ low: number; high: number }> {
  let [low, high] = [0, size];
  while (high - low > BLOCK_BYTES) {
    const middle = Math.floor((low + high) / 2);
    const at = await timeAfter(file, middle);
    if (at === undefined) break;
    if (at > time) high = middle;
    else low = middle;
  }
  return { low, high };
}

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Backoff } from '../../../../../shared/async/backoff.ts';
import type { LogLine, LogQuery } from '../../types.ts';
import { LogCursor } from '../log-cursor.ts';
import { findTail, matchLine, oldestLogFile } from '../logs.ts';
import { BLOCK_BYTES, LogFile, readBlock } from './log-file.ts';

const POLL = { firstMs: 20, lastMs: 200 };
const NEWLINE = 10;
const NO_BYTES = new Uint8Array();

/** Parses blocks and yields one batch of lines for each. A batch is empty if no line matched the query. */
export async function* matchingLines(
  blocks: AsyncIterable<Uint8Array>,
  query: LogQuery,
): AsyncGenerator<readonly LogLine[], void, void> {
  for await (const block of blocks) {
    const { lines, isOver } = wantedLines(block, query);
    yield lines;
    if (isOver) return;
  }
}

/**
 * Reads a container's rotated log files and yields one block of complete lines per read. With `follow`, it returns once
 * `ended` reports that the log is complete and everything has been read. As in Docker, `tail` is applied before the
 * stream and time filters, which are left to the caller.
 */
export async function* readLogBlocks(
  directory: string,
  query: Pick<LogQuery, 'follow' | 'tail' | 'untilMs'>,
  ended: () => boolean,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void, void> {
  let files = await openFiles(directory, undefined);
  try {
    const from = query.tail >= 0 ? await tailStart(files, query.tail) : { file: 0, position: 0 };
    await closeAll(files.splice(0, from.file));
    let { position } = from;
    const poll = new Backoff(POLL);
    for (;;) {
      signal.throwIfAborted();
      // Check for the end of the log before reading, so that this read includes everything written before the end.
      const over = ended();
      const [file] = files;
      const block = file === undefined ? NO_BYTES : await readBlock(await file.text(), position);
      const linesEnd = block.lastIndexOf(NEWLINE) + 1;
      // A line is much shorter than a block, so a full block without a newline is corrupt and is skipped.
      if (linesEnd > 0 || block.length === BLOCK_BYTES) {
        poll.reset();
        position += linesEnd || BLOCK_BYTES;
        yield block.subarray(0, linesEnd);
        continue;
      }
      if (files.length > 1) {
        await closeAll(files.splice(0, 1));
        position = 0;
        continue;
      }
      if (!query.follow) return;
      const newer = await openFiles(directory, file);
      if (newer.length > 0) {
        // Read the current file once more, because lines may have been appended between the last read and the rotation.
        files = [...files, ...newer];
        if (file !== undefined) continue;
      }
      if (over && newer.length === 0) return;
      if (query.untilMs > 0 && Date.now() > query.untilMs + POLL.lastMs) return;
      await delay(poll.next(), undefined, { signal });
    }
  } finally {
    await closeAll(files);
  }
}

function wantedLines(
  block: Uint8Array,
  query: LogQuery,
): { lines: readonly LogLine[]; isOver: boolean } {
  const lines: LogLine[] = [];
  for (const line = new LogCursor(block); line.next(); ) {
    const verdict = matchLine(line, query);
    if (verdict === 'after') return { lines, isOver: true };
    if (verdict === 'show') lines.push(line.toLine());
  }
  return { lines, isOver: false };
}

/**
 * Opens the log files and returns them oldest first. With `after`, returns only newer files. Files are opened from
 * newest to oldest, so a concurrent rotation moves them to names that are still to be opened and none is missed.
 */
export async function openFiles(directory: string, after: LogFile | undefined): Promise<LogFile[]> {
  // Fast path when following a log that has not rotated: `after` is still the current file.
  if (await after?.isAt(join(directory, 'log'))) return [];
  const oldest = oldestLogFile(await readdir(directory).catch(() => []));
  const files: LogFile[] = [];
  for (let number = 0; number <= oldest + 1; number += 1) {
    const file = await LogFile.open(join(directory, number === 0 ? 'log' : `log.${number}`));
    if (file === undefined) continue;
    if (await after?.isSameAs(file)) {
      await file.close();
      break;
    }
    // Skip a file that was already opened and has since been rotated to this name.
    if ((await Promise.all(files.map((each) => each.isSameAs(file)))).includes(true)) {
      await file.close();
    } else files.unshift(file);
  }
  return files;
}

async function tailStart(
  files: readonly LogFile[],
  tail: number,
): Promise<{ file: number; position: number }> {
  let wanted = tail;
  for (let index = files.length - 1; index >= 0; index -= 1) {
    const handle = await files[index]?.text();
    if (handle === undefined) continue;
    const { size } = await handle.stat();
    if (wanted === 0) return { file: index, position: size };
    let end = size;
    while (end > 0) {
      const start = Math.max(0, end - BLOCK_BYTES);
      const block = await readBlock(handle, start, end - start);
      const tailInBlock = findTail(block, wanted, end === size);
      if ('start' in tailInBlock) return { file: index, position: start + tailInBlock.start };
      wanted -= tailInBlock.found;
      end = start;
    }
    // Count the file's first line separately, because no newline precedes it.
    if (size > 0) wanted -= 1;
    if (wanted === 0) return { file: index, position: 0 };
  }
  return { file: 0, position: 0 };
}

async function closeAll(files: readonly LogFile[]): Promise<void> {
  await Promise.all(files.map((file) => file.close()));
}

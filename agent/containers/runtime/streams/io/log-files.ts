import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Backoff } from '../../../../../shared/async/backoff.ts';
import type { LogLine, LogQuery } from '../../types.ts';
import { findTail, LineSplitter, matchLine, oldestLogFile, parseLogLine } from '../logs.ts';
import { BLOCK_BYTES, LogFile, readBlock } from './log-file.ts';

const POLL = { firstMs: 20, lastMs: 200 };

/**
 * Reads a container's rotated log files and yields one batch of lines per read. A batch is empty if no line matched the
 * query. With `follow`, it returns once `ended` reports that the log is complete and everything has been read. As in
 * Docker, `tail` is applied before the stream and time filters.
 */
export async function* readLogFiles(
  directory: string,
  query: LogQuery,
  ended: () => boolean,
  signal: AbortSignal,
): AsyncGenerator<readonly LogLine[], void, void> {
  let files = await openFiles(directory, undefined);
  try {
    const from = query.tail >= 0 ? await tailStart(files, query.tail) : { file: 0, position: 0 };
    await closeAll(files.splice(0, from.file));
    let { position } = from;
    const splitter = new LineSplitter();
    const poll = new Backoff(POLL);
    for (;;) {
      signal.throwIfAborted();
      // Check for the end of the log before reading, so that this read includes everything written before the end.
      const over = ended();
      const [file] = files;
      const block = file === undefined ? undefined : await readBlock(await file.text(), position);
      if (block !== undefined && block.length > 0) {
        poll.reset();
        position += block.length;
        const { lines, isOver } = wantedLines(splitter.push(block), query);
        yield lines;
        if (isOver) return;
        continue;
      }
      if (files.length > 1) {
        await closeAll(files.splice(0, 1));
        splitter.reset();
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
  texts: readonly Uint8Array[],
  query: LogQuery,
): { lines: readonly LogLine[]; isOver: boolean } {
  const lines: LogLine[] = [];
  for (const text of texts) {
    const line = parseLogLine(text);
    if (line === undefined) continue;
    const verdict = matchLine(line, query);
    if (verdict === 'after') return { lines, isOver: true };
    if (verdict === 'show') lines.push(line);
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

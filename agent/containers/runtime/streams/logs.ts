import type { LogLine, LogQuery } from '../types.ts';
import { LogCursor } from './log-cursor.ts';

const NEWLINE = 10;

/** Parses one log line without its newline. Returns undefined for a malformed line, such as one from a torn write. */
export function parseLogLine(line: Uint8Array): LogLine | undefined {
  const cursor = new LogCursor(line);
  return cursor.next() ? cursor.toLine() : undefined;
}

/** Parses a block of complete lines and skips the malformed ones. The returned lines share memory with the block. */
export function parseLogLines(block: Uint8Array): LogLine[] {
  const lines: LogLine[] = [];
  for (const cursor = new LogCursor(block); cursor.next(); ) lines.push(cursor.toLine());
  return lines;
}

/** Converts a log timestamp to fractional Unix milliseconds. */
export function logTimeMs(at: string): number {
  return Date.parse(`${at.slice(0, 19)}Z`) + Number(at.slice(20, -1)) / 1e6;
}

/** Matches a line against a query. `after` means that this line and all later ones are past the query's end time. */
export function matchLine(
  line: Pick<LogLine, 'at' | 'stream'>,
  query: LogQuery,
): 'show' | 'skip' | 'after' {
  if (query.sinceMs > 0 || query.untilMs > 0) {
    const atMs = logTimeMs(line.at);
    if (query.untilMs > 0 && atMs > query.untilMs) return 'after';
    if (atMs < query.sinceMs) return 'skip';
  }
  return (line.stream === 1 ? query.stdout : query.stderr) ? 'show' : 'skip';
}

/**
 * Searches a block backwards for the start of the last `wanted` lines. Returns the offset, or the number of lines found
 * if the block has too few. `atEnd` means that the block ends the file, so a trailing newline does not start a line.
 */
export function findTail(
  block: Uint8Array,
  wanted: number,
  atEnd: boolean,
): { start: number } | { found: number } {
  let found = 0;
  let at = block.length - 1;
  if (atEnd && block[at] === NEWLINE) at -= 1;
  for (; at >= 0; at -= 1) {
    if (block[at] !== NEWLINE) continue;
    found += 1;
    if (found === wanted) return { start: at + 1 };
  }
  return { found };
}

/** Returns 0 for `log`, 3 for `log.3` or `log.3.gz`, and undefined for a name that is not a log file's. */
export function logFileNumber(name: string): number | undefined {
  const match = /^log(?:\.([1-9]\d*)(?:\.gz)?)?$/.exec(name);
  return match === null ? undefined : Number(match[1] ?? 0);
}

/** Returns the number of the oldest log file among `names`. */
export function oldestLogFile(names: readonly string[]): number {
  return Math.max(0, ...names.map((name) => logFileNumber(name) ?? 0));
}

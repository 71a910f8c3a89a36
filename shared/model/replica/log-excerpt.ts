// Selects the lines of a failed task's log that are shown with its failure.
import { isErrorHeadline } from '../../reasons/outside.ts';

/** The number of lines that are read from the log of a failed task. */
export const SEARCHED_LINES = 200;
/** An error's message is often followed by its first stack frames. */
const ERROR_LINES = 3;

/**
 * Returns the last `count` lines of a log. If they are only the stack trace or the fields of an error, the lines with
 * its message precede them.
 */
export function logExcerpt(lines: readonly string[], count: number): string[] {
  const start = Math.max(0, lines.length - count);
  const at = lines.findLastIndex(isErrorHeadline);
  if (at < 0 || at >= start) return lines.slice(start);
  const omitted = start - at - ERROR_LINES;
  if (omitted <= 1) return lines.slice(at);
  return [...lines.slice(at, at + ERROR_LINES), `[${omitted} more lines]`, ...lines.slice(start)];
}

import type { LogMessage } from '../../../shared/gen/shoal/v1/logs.ts';
import { compressLines } from '../../../shared/io/log-compression.ts';
import { LogCursor } from '../../containers/runtime/streams/log-cursor.ts';

type LogOrigin = Pick<LogMessage, 'nodeId' | 'serviceId' | 'taskId'>;
/** Called once for each line, in order. */
export type LineFilter = (line: Pick<LogCursor, 'at' | 'stream'>) => boolean;

/** Returns one message that holds the wanted lines of a block, or none if no line is wanted. */
export function blockMessages(
  origin: LogOrigin,
  read: Uint8Array,
  isWanted: LineFilter,
): LogMessage[] {
  // The ranges of consecutive wanted lines. Without a filter, there is only one.
  const runs: { start: number; end: number }[] = [];
  const position = { lastAt: '', linesAtLast: 0, hasEarlierLines: false };
  for (const line = new LogCursor(read); line.next(); ) {
    if (!isWanted(line)) continue;
    const run = runs.at(-1);
    if (run?.end === line.start) run.end = line.end;
    else runs.push({ start: line.start, end: line.end });
    if (line.at !== position.lastAt) {
      position.hasEarlierLines = position.linesAtLast > 0;
      position.lastAt = line.at;
      position.linesAtLast = 0;
    }
    position.linesAtLast += 1;
  }
  if (runs.length === 0) return [];
  const lines = Buffer.concat(runs.map(({ start, end }) => read.subarray(start, end)));
  const block = { ...compressLines(lines), ...position };
  const noLine = { stream: 0, at: '', data: Buffer.alloc(0), partial: false };
  return [{ ...origin, ...noLine, batch: undefined, block }];
}

/** Returns one message for each wanted line of a block, for a manager or reader of a version without blocks. */
export function lineMessages(
  origin: LogOrigin,
  read: Uint8Array,
  isWanted: LineFilter,
): LogMessage[] {
  const messages: LogMessage[] = [];
  for (const line = new LogCursor(read); line.next(); ) {
    if (!isWanted(line)) continue;
    const { stream, at, data, partial } = line;
    messages.push({ ...origin, stream, at, data, partial, batch: undefined });
  }
  return messages;
}

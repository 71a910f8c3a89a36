import type { LogBlock, LogMessage } from '../../../../shared/gen/shoal/v1/logs.ts';
import { decompressLines } from '../../../../shared/io/log-compression.ts';
import { LogCursor } from '../../../containers/runtime/streams/log-cursor.ts';

/**
 * Yields the log lines in a message from a manager, with one message per line. Only one block at a time is decompressed.
 */
export function* linesOf(message: LogMessage): Generator<LogMessage[]> {
  let singles: LogMessage[] = [];
  for (const each of message.batch?.messages ?? [message]) {
    if (each.block === undefined) {
      singles.push(each);
      continue;
    }
    yield singles.concat(blockLines(each, each.block));
    singles = [];
  }
  if (singles.length > 0) yield singles;
}

function blockLines({ nodeId, serviceId, taskId }: LogMessage, block: LogBlock): LogMessage[] {
  const lines: LogMessage[] = [];
  for (const line = new LogCursor(decompressLines(block)); line.next(); ) {
    const { stream, at, data, partial } = line;
    lines.push({ nodeId, serviceId, taskId, stream, at, data, partial, batch: undefined });
  }
  return lines;
}

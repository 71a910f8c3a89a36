// Selects the lines of one finished run from the log of a container that has been restarted.
import { exitsOf } from '../../containers/runtime/run-record.ts';
import { LogCursor } from '../../containers/runtime/streams/log-cursor.ts';
import { matchLine } from '../../containers/runtime/streams/logs.ts';
import type { Container, LogQuery } from '../../containers/runtime/types.ts';

/** The start and the exit of a run, by this node's clock. */
export type RunTimes = Readonly<{ startedAtMs: number; atMs: number }>;

/** A line gets its time when the log helper reads it, which can be after the exit. */
const MAX_LAG_MS = 2_000;
/** Limits the memory for the last lines of a run. */
const MAX_TAIL_LINES = 100_000;

/** Narrows a query to the times of a run. */
export function runQuery(query: LogQuery, run: RunTimes, { config, state }: Container): LogQuery {
  const starts = [...exitsOf(config.runs).map((exit) => exit.startedAtMs ?? 0), state.startedAtMs];
  // The start of the next run is known only while the container's record has this one.
  const nextStartMs = starts.includes(run.startedAtMs)
    ? Math.min(run.atMs + MAX_LAG_MS, ...starts.filter((atMs) => atMs > run.startedAtMs))
    : run.atMs + 1;
  const sinceMs = Math.max(query.sinceMs, run.startedAtMs);
  // Both limits are inclusive.
  return { ...query, follow: false, sinceMs, untilMs: nextStartMs - 0.001 };
}

/**
 * Yields the blocks with the last `query.tail` lines that match the query, each with the number of its matching lines that
 * precede those. The runtime's own `tail` counts from the end of the log, which belongs to a later run.
 */
export async function* lastBlocks(
  blocks: AsyncIterable<Uint8Array>,
  query: LogQuery,
): AsyncGenerator<Readonly<{ block: Uint8Array; skipped: number }>> {
  const tail = Math.min(query.tail, MAX_TAIL_LINES);
  const kept: { block: Uint8Array; lines: number }[] = [];
  let total = 0;
  for await (const block of blocks) {
    const { lines, isOver } = countLines(block, query);
    if (tail < 0) yield { block, skipped: 0 };
    else if (lines > 0) {
      kept.push({ block, lines });
      total += lines;
      while (kept[0] && total - kept[0].lines >= tail) total -= kept.shift()?.lines ?? 0;
    }
    if (isOver) break;
  }
  for (const [index, { block }] of kept.entries())
    yield { block, skipped: index === 0 ? Math.max(0, total - tail) : 0 };
}

function countLines(block: Uint8Array, query: LogQuery) {
  let lines = 0;
  for (const line = new LogCursor(block); line.next(); ) {
    const verdict = matchLine(line, query);
    if (verdict === 'after') return { lines, isOver: true };
    if (verdict === 'show') lines += 1;
  }
  return { lines, isOver: false };
}

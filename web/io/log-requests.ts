// The two ways to read logs: the search across nodes, and Docker's route for a standalone container.

import type { TaskLogLineJson } from '../../shared/docker/api/task-logs.ts';
import { LogReader } from '../log-frames.ts';
import { type LogFilter, type LogLine, type LogSource, taskLabel } from '../log-lines.ts';
import { ApiError, jsonLines, stream } from './api.ts';

type LogRequest = LogFilter &
  Readonly<{
    source: LogSource;
    /** The number of newest lines to read, or undefined for all. */
    tail: number | undefined;
    follows: boolean;
  }>;

export type LogBatch = Readonly<{ lines: readonly LogLine[]; warnings: readonly string[] }>;

/** The search sends a heartbeat every 5 s. Without one, the connection is presumed broken. */
const MAX_SILENCE_MS = 60_000;

/** Searches the logs of running and ended tasks on all nodes. */
export async function* searchLogs(
  request: LogRequest,
  signal: AbortSignal,
): AsyncGenerator<LogBatch> {
  const { source, text, since, until, taskId, tail, follows } = request;
  const query = queryOf({
    task: taskId,
    [source.kind]: source.name,
    ...(text !== '' && { grep: text, fixed: '1', ignoreCase: '1' }),
    since,
    until,
    tail: String(tail ?? ''),
    follow: follows ? '1' : '',
  });
  const selectsTask = taskId !== '' || source.kind === 'task';
  for await (const entries of readEntries(`logs?${query}`, signal)) {
    const lines: LogLine[] = [];
    const warnings: string[] = [];
    for (const entry of entries) {
      if ('Warning' in entry) {
        // The page offers only tasks that have existed, including those that have left the task history.
        if (!(entry.NotFound && selectsTask)) warnings.push(entry.Warning);
        continue;
      }
      const { Time: at, TaskID: id, Node: node, Service, Slot, Stream, Text } = entry;
      const label = taskLabel(source, Service, String(Slot ?? node), id);
      const isError = Stream === 'stderr';
      lines.push({ at, taskId: id, label, node, isError, text: Text.replace(/\r$/, '') });
    }
    yield { lines, warnings };
  }
}

async function* readEntries(path: string, signal: AbortSignal): AsyncGenerator<TaskLogLineJson[]> {
  const stop = new AbortController();
  const onSilence = () => stop.abort(new ApiError('The manager stopped responding'));
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    const { chunks } = await stream(path, AbortSignal.any([signal, stop.signal]));
    for await (const entries of jsonLines<TaskLogLineJson>(chunks)) {
      clearTimeout(timer);
      timer = setTimeout(onSilence, MAX_SILENCE_MS);
      yield entries;
    }
  } finally {
    clearTimeout(timer);
    stop.abort();
  }
}

/** Docker's route cannot search, so the page filters this many lines. */
const MAX_FILTERED_LINES = 10_000;

/** Reads the log of a standalone container through Docker's route, and filters it here. */
export async function* readContainerLog(
  request: LogRequest,
  signal: AbortSignal,
): AsyncGenerator<LogBatch> {
  const { source, text, since, until, follows } = request;
  const isLimited = request.tail !== undefined && (text !== '' || until !== '');
  if (isLimited) {
    const count = MAX_FILTERED_LINES.toLocaleString('en');
    yield {
      lines: [],
      warnings: [`Only the newest ${count} lines of the container are searched.`],
    };
  }
  const query = queryOf({
    stdout: '1',
    stderr: '1',
    timestamps: '1',
    since: since && String(Math.floor(Date.parse(since) / 1000)),
    tail: String(isLimited ? MAX_FILTERED_LINES : (request.tail ?? 'all')),
    follow: follows ? '1' : '',
  });
  const wanted = text.toLowerCase();
  const isWanted = (line: LogLine) =>
    (until === '' || Date.parse(line.at) <= Date.parse(until)) &&
    line.text.toLowerCase().includes(wanted);
  const { type, chunks } = await stream(`containers/${source.name}/logs?${query}`, signal);
  const reader = new LogReader(type.includes('multiplexed'));
  for await (const chunk of chunks) {
    const read = reader.push(chunk).map((line) => ({ ...line, taskId: '', node: '', label: '' }));
    // Only the daemon's own messages have no time.
    const warnings = read
      .filter((line) => line.at === '' && line.text !== '')
      .map((line) => line.text);
    yield { lines: read.filter((line) => line.at !== '' && isWanted(line)), warnings };
  }
}

function queryOf(values: Readonly<Record<string, string>>): URLSearchParams {
  return new URLSearchParams(Object.entries(values).filter(([, value]) => value !== ''));
}

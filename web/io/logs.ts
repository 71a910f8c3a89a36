import {
  byTime,
  fileLine,
  type LogFilter,
  type LogLine,
  type LogSource,
  LogWindow,
  MAX_SHOWN_LINES,
} from '../log-lines.ts';
import { follow } from './feeds.ts';
import { type LogBatch, readContainerLog, searchLogs } from './log-requests.ts';

export type LogState = Readonly<{
  /** `searching` lasts until all nodes have responded or failed. Before then, a lack of lines means nothing. */
  phase: 'searching' | 'following' | 'done';
  lines: readonly LogLine[];
  isTruncated: boolean;
  /** The reasons why lines can be missing. */
  warnings: readonly string[];
  /** The error of the last request, which is being retried. */
  problem: string;
}>;

export const SEARCHING: LogState = {
  phase: 'searching',
  lines: [],
  isTruncated: false,
  warnings: [],
  problem: '',
};

const RENDER_INTERVAL_MS = 100;
const MAX_WARNINGS = 100;
/** Following starts this long before the previous request, to allow for differences between the nodes' clocks. */
const OVERLAP_MS = 60_000;

/**
 * Reads the newest matching lines, and then follows the log unless the filter has an end. These are separate requests,
 * because only the end of a response shows that a search is complete.
 */
export function watchLogs(
  source: LogSource,
  filter: LogFilter,
  onUpdate: (state: LogState) => void,
  signal: AbortSignal,
): void {
  const finished = new AbortController();
  let state = SEARCHING;
  let isDue = false;
  const update = (change: Partial<LogState>) => {
    state = { ...state, ...change };
    if (isDue) return;
    isDue = true;
    setTimeout(() => {
      isDue = false;
      if (!signal.aborted) onUpdate(state);
    }, RENDER_INTERVAL_MS);
  };
  const reader = source.kind === 'container' ? readContainerLog : searchLogs;
  const window = new LogWindow();
  let requestedAtMs = 0;
  const read = async (follows: boolean, stop: AbortSignal) => {
    const isResumed = follows && reader === searchLogs;
    const since = isResumed ? resumeTime(filter, requestedAtMs) : filter.since;
    const startMs = Date.now();
    window.beginResponse();
    // The additional line shows whether the result is truncated.
    const request = { ...filter, source, since, tail: MAX_SHOWN_LINES + 1, follows };
    for await (const batch of reader(request, stop)) {
      requestedAtMs = startMs;
      window.add(batch.lines);
      const warnings = [...new Set([...state.warnings, ...batch.warnings])].slice(0, MAX_WARNINGS);
      update({ lines: window.lines, isTruncated: window.isTruncated, warnings, problem: '' });
    }
    requestedAtMs = startMs;
  };
  const round = async (stop: AbortSignal): Promise<void> => {
    if (state.phase === 'searching') await read(false, stop);
    const canFollow = filter.until === '';
    update({ phase: canFollow ? 'following' : 'done', problem: '' });
    if (canFollow) await read(true, stop);
    else finished.abort();
  };
  void follow(round, AbortSignal.any([signal, finished.signal]), (problem) => update({ problem }));
}

/** Returns the start of a follow request. It is a duration, because the browser's clock can differ from the cluster's. */
function resumeTime({ since }: LogFilter, requestedAtMs: number): string {
  const fromMs = requestedAtMs - OVERLAP_MS;
  return Date.parse(since) > fromMs ? since : `${Math.ceil((Date.now() - fromMs) / 1000)}s`;
}

/** The page holds a download in memory. */
const MAX_DOWNLOAD_CHARACTERS = 50_000_000;
/** The characters that the time and the task add to each line. */
const PREFIX_CHARACTERS = 50;

/** Saves all matching lines as a text file. Returns the reasons why lines can be missing, which the file also lists. */
export async function downloadLogs(
  source: LogSource,
  filter: LogFilter,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const request = { ...filter, source, tail: undefined, follows: false };
  const reader = source.kind === 'container' ? readContainerLog : searchLogs;
  const { lines, warnings } = await collect(reader(request, signal));
  const parts = [...warnings.map((text) => `# ${text}\n`), ...lines.toSorted(byTime).map(fileLine)];
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob(parts, { type: 'text/plain' }));
  link.download = `${source.name}.log`;
  link.click();
  URL.revokeObjectURL(link.href);
  return warnings;
}

async function collect(batches: AsyncIterable<LogBatch>): Promise<LogBatch> {
  const warnings: string[] = [];
  const lines: LogLine[] = [];
  let characters = 0;
  for await (const batch of batches) {
    warnings.push(...batch.warnings);
    for (const line of batch.lines) {
      characters += PREFIX_CHARACTERS + line.text.length;
      if (characters > MAX_DOWNLOAD_CHARACTERS) {
        const cut =
          'The download was cut off at 50 MB. Narrow the time range, or use "shoal logs".';
        return { lines, warnings: [...warnings, cut] };
      }
      lines.push(line);
    }
  }
  return { lines, warnings };
}

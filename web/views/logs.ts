import { h } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { spansOf } from '../ansi.ts';
import { messageOf } from '../io/feeds.ts';
import { downloadLogs, type LogState, SEARCHING, watchLogs } from '../io/logs.ts';
import { type LogFilter, type LogLine, type LogSource, MAX_SHOWN_LINES } from '../log-lines.ts';
import { LogFilterBar, localTime } from './log-filter.ts';

const NO_FILTER: LogFilter = { text: '', since: '', until: '', taskId: '' };
/** Longer lines are cut in the view, so that they cannot stall the page. */
const MAX_LINE_CHARACTERS = 10_000;

/** Searches and follows the log of a stack, a service, a task or a container. */
export function Logs({ source }: Readonly<{ source: LogSource }>) {
  const [filter, setFilter] = useState(NO_FILTER);
  const [live, setLive] = useState(SEARCHING);
  // While the user has scrolled up, the view keeps these lines, so that new ones cannot push them out.
  const [paused, setPaused] = useState<LogState>();
  const [notes, setNotes] = useState<readonly string[]>([]);
  useLayoutEffect(() => {
    const stop = new AbortController();
    setLive(SEARCHING);
    setPaused(undefined);
    setNotes([]);
    watchLogs(source, filter, setLive, stop.signal);
    return () => stop.abort();
  }, [JSON.stringify(source), filter]);
  const { lines, isTruncated } = paused ?? live;
  const { phase, problem } = live;
  const box = useRef<HTMLDivElement>(null);
  const warnings = [...new Set([...live.warnings, ...notes])];
  useLayoutEffect(() => {
    if (box.current && !paused) box.current.scrollTop = box.current.scrollHeight;
  });
  const onScroll = (event: Event) => {
    const { scrollHeight, scrollTop, clientHeight } = event.currentTarget as HTMLElement;
    const isAtEnd = scrollHeight - scrollTop - clientHeight < 30;
    setPaused(isAtEnd || phase === 'searching' ? undefined : (paused ?? live));
  };
  const change = (fields: Partial<LogFilter>) => setFilter((last) => ({ ...last, ...fields }));
  const button = (label: string, onClick: () => void) => h('button', { onClick }, label);
  const labelLength = Math.max(0, ...lines.map(({ label }) => label.length));
  return h(
    'div',
    { class: 'logs' },
    h(LogFilterBar, { filter, change, lines }, h(Download, { source, filter, onDone: setNotes })),
    warnings.length > 0 &&
      h(
        'div',
        { class: 'problem', role: 'alert' },
        h(
          'ul',
          null,
          warnings.map((text) => h('li', { key: text }, text)),
        ),
        button('Search again', () => change({})),
      ),
    problem !== '' && h('p', { class: 'problem', role: 'alert' }, problem),
    h(
      'div',
      {
        class: 'log',
        ref: box,
        role: 'log',
        tabIndex: 0,
        'aria-label': 'Logs',
        'aria-live': 'off',
        style: { '--label-width': `${source.kind === 'task' ? 0 : labelLength}ch` },
        onScroll,
      },
      lines.length === 0 && problem === '' && h('p', { class: 'empty' }, emptyText(live, filter)),
      lines.map((line) => h(Line, { key: keyOf(line), line, hasLabel: source.kind !== 'task' })),
    ),
    h(
      'footer',
      null,
      h('span', { role: 'status' }, countText(lines.length, isTruncated)),
      isTruncated && button('Show older lines', () => change({ until: lines[0]?.at ?? '' })),
      h(
        'span',
        { class: 'phase' },
        paused
          ? button('Go to the end', () => setPaused(undefined))
          : problem === '' && PHASES[phase],
      ),
    ),
  );
}

const PHASES = { searching: 'Searching…', following: 'Following', done: 'Not following' } as const;

function countText(count: number, isTruncated: boolean): string {
  if (isTruncated)
    return `Only the newest ${MAX_SHOWN_LINES.toLocaleString('en')} lines are shown.`;
  return count === 1 ? '1 line' : `${count.toLocaleString('en')} lines`;
}

function emptyText({ phase, warnings }: LogState, filter: LogFilter): string {
  if (phase === 'searching') return '';
  if (warnings.length > 0) return 'No lines in the logs that could be read.';
  return Object.values(filter).some((value) => value !== '')
    ? 'No matching lines.'
    : 'No logs yet.';
}

const keys = new WeakMap<LogLine, number>();
let lastKey = 0;

/** Returns a rendering key. Lines have no ID, and can be equal in every field. */
function keyOf(line: LogLine): number {
  const key = keys.get(line) ?? ++lastKey;
  keys.set(line, key);
  return key;
}

function Line({ line, hasLabel }: Readonly<{ line: LogLine; hasLabel: boolean }>) {
  return useMemo(() => {
    const { at, taskId, label, node, isError, text } = line;
    const title = node === '' ? `task ${taskId}` : `task ${taskId} on ${node}`;
    const spans = spansOf(text.slice(0, MAX_LINE_CHARACTERS));
    return h(
      'div',
      { class: isError ? 'line error' : 'line' },
      h('span', { class: 'at', title: at }, localTime.format(Date.parse(at))),
      hasLabel && label !== '' && h('span', { class: 'slot', title }, label),
      h(
        'span',
        { class: 'text' },
        spans.map((span) =>
          span.classes ? h('span', { class: span.classes }, span.text) : span.text,
        ),
        text.length > MAX_LINE_CHARACTERS &&
          h('i', { class: 'quiet' }, '… (download the log for the rest)'),
      ),
    );
  }, [line]);
}

type DownloadProps = Readonly<{
  source: LogSource;
  filter: LogFilter;
  /** Receives the download's warnings or its error. */
  onDone: (notes: readonly string[]) => void;
}>;

function Download({ source, filter, onDone }: DownloadProps) {
  const [isBusy, setBusy] = useState(false);
  useEffect(() => {
    if (!isBusy) return;
    const stop = new AbortController();
    void downloadLogs(source, filter, stop.signal)
      .catch((error: unknown) => [`The download failed: ${messageOf(error)}`])
      .then((notes) => {
        if (stop.signal.aborted) return;
        onDone(notes);
        setBusy(false);
      });
    return () => stop.abort();
  }, [isBusy]);
  return h('button', { onClick: () => setBusy(!isBusy) }, isBusy ? 'Cancel download' : 'Download');
}

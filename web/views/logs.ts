import { h } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { type ShownLine, watchLogs } from '../io/feeds.ts';
import { clock } from './parts.ts';

type Log = Readonly<{ lines: readonly ShownLine[]; problem: string }>;

/**
 * Shows recent log lines and follows new ones. If the log combines several tasks, `labelOf` labels the source of each
 * line.
 */
export function Logs({
  path,
  labelOf,
}: Readonly<{ path: string; labelOf?: (taskId: string) => string }>) {
  const [{ lines, problem }, setLog] = useState<Log>({ lines: [], problem: '' });
  const [query, setQuery] = useState('');
  const [isFollowing, setFollowing] = useState(true);
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const stop = new AbortController();
    watchLogs(path, (all, why) => setLog({ lines: all, problem: why }), stop.signal);
    return () => stop.abort();
  }, [path]);
  // Keep scrolling to the end, unless the user has scrolled up.
  useEffect(() => {
    if (box.current && isFollowing) box.current.scrollTop = box.current.scrollHeight;
  }, [lines, isFollowing, query]);
  const onScroll = (event: Event) => {
    const { scrollHeight, scrollTop, clientHeight } = event.currentTarget as HTMLElement;
    setFollowing(scrollHeight - scrollTop - clientHeight < 30);
  };
  const wanted = query.toLowerCase();
  const shown =
    wanted === '' ? lines : lines.filter(({ text }) => text.toLowerCase().includes(wanted));
  return h(
    'div',
    { class: 'logs' },
    h(
      'div',
      { class: 'bar' },
      h('input', {
        type: 'search',
        placeholder: 'Filter logs…',
        'aria-label': 'Filter logs',
        value: query,
        onInput: (event: Event) => setQuery((event.currentTarget as HTMLInputElement).value),
      }),
      h(
        'button',
        { 'aria-pressed': isFollowing, onClick: () => setFollowing(true) },
        isFollowing ? 'Following' : 'Go to the end',
      ),
    ),
    h(
      'div',
      {
        class: 'log',
        ref: box,
        role: 'log',
        tabIndex: 0,
        'aria-label': 'Logs',
        'aria-live': 'off',
        onScroll,
      },
      shown.length === 0 &&
        problem === '' &&
        h('p', { class: 'empty' }, query === '' ? 'No logs yet.' : 'No matching lines.'),
      shown.map((line) => h(Line, { key: line.key, line, label: labelOf?.(line.taskId) })),
      problem !== '' && h('p', { class: 'problem', role: 'alert' }, problem),
    ),
  );
}

function Line({ line, label }: Readonly<{ line: ShownLine; label: string | undefined }>) {
  return h(
    'div',
    { class: line.isError ? 'line error' : 'line' },
    label !== undefined && h('span', { class: 'slot', title: line.taskId }, label),
    h('span', { class: 'at' }, line.at === '' ? '' : clock.format(Date.parse(line.at))),
    h('span', { class: 'text' }, line.text),
  );
}

import { type ComponentChildren, h } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { LogFilter, LogLine } from '../log-lines.ts';
import { useField } from './form.ts';

const MINUTE_MS = 60_000;
const RANGES: Readonly<Record<string, number>> = {
  'Last 15 minutes': 15 * MINUTE_MS,
  'Last hour': 60 * MINUTE_MS,
  'Last 24 hours': 24 * 60 * MINUTE_MS,
};
const [ALL_TIME, CUSTOM] = ['All time', 'Custom range'];
/** Each search reads logs on all nodes, so it waits for a pause in the typing. */
const TYPING_PAUSE_MS = 400;

type Props = Readonly<{
  filter: LogFilter;
  change: (change: Partial<LogFilter>) => void;
  /** The lines whose tasks can be selected. */
  lines: readonly LogLine[];
  /** Further buttons. */
  children?: ComponentChildren;
}>;

/** The controls that select log lines by text, time and task. */
export function LogFilterBar({ filter, change, lines, children }: Props) {
  const text = useField();
  const [range, setRange] = useState(ALL_TIME);
  useEffect(() => {
    if (filter.until !== '') setRange(CUSTOM);
  }, [filter.until]);
  useEffect(() => {
    if (text.value === filter.text) return;
    const timer = setTimeout(() => change({ text: text.value }), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [text.value, filter.text]);
  const onRange = (event: Event) => {
    const chosen = inputValue(event);
    const lengthMs = RANGES[chosen];
    setRange(chosen);
    if (chosen === CUSTOM) return;
    change({ since: lengthMs ? new Date(Date.now() - lengthMs).toISOString() : '', until: '' });
  };
  const tasks = new Map(lines.map(({ taskId, label }) => [taskId, label]));
  if (filter.taskId !== '' && !tasks.has(filter.taskId)) tasks.set(filter.taskId, filter.taskId);
  const timeField = (label: string, name: 'since' | 'until') =>
    h(TimeField, { label, time: filter[name], onChange: (time) => change({ [name]: time }) });
  return h(
    'div',
    { class: 'bar' },
    h('input', {
      ...text,
      type: 'search',
      placeholder: 'Search logs…',
      'aria-label': 'Filter logs',
    }),
    h(
      'select',
      { 'aria-label': 'Time range', value: range, onChange: onRange },
      [ALL_TIME, ...Object.keys(RANGES), CUSTOM].map((value) => h('option', { value }, value)),
    ),
    (tasks.size > 1 || filter.taskId !== '') &&
      h(
        'select',
        {
          'aria-label': 'Task',
          value: filter.taskId,
          onChange: (event: Event) => change({ taskId: inputValue(event) }),
        },
        h('option', { value: '' }, 'All tasks'),
        [...tasks].map(([value, label]) => h('option', { key: value, value }, label)),
      ),
    children,
    range === CUSTOM &&
      h('div', { class: 'range' }, timeField('From', 'since'), timeField('To', 'until')),
  );
}

/** Formats a time as `2026-01-02 03:04:05` in the browser's time zone. */
export const localTime = new Intl.DateTimeFormat('sv', { dateStyle: 'short', timeStyle: 'medium' });

type TimeProps = Readonly<{ label: string; time: string; onChange: (time: string) => void }>;

/** An input for an RFC 3339 time. */
function TimeField({ label, time, onChange }: TimeProps) {
  const input = useRef<HTMLInputElement>(null);
  const typed = useRef('');
  // Only a time from elsewhere is written to the input, because writing resets a partly typed date.
  useLayoutEffect(() => {
    if (input.current === null || time === typed.current) return;
    typed.current = time;
    input.current.value = time && localTime.format(Date.parse(time)).replace(' ', 'T');
  }, [time]);
  const onInput = (event: Event) => {
    const atMs = Date.parse(inputValue(event));
    // While the user types a year, the input reports years such as 0002.
    typed.current = atMs > 0 ? new Date(atMs).toISOString() : '';
    if (typed.current !== time) onChange(typed.current);
  };
  const limits = { step: 1, max: '2199-12-31T23:59:59' };
  return h(
    'label',
    null,
    label,
    h('input', { ref: input, type: 'datetime-local', ...limits, onInput }),
  );
}

function inputValue(event: Event): string {
  return (event.currentTarget as HTMLInputElement).value;
}

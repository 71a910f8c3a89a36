import { h } from 'preact';
import { useMemo, useRef, useState } from 'preact/hooks';
import type uPlot from 'uplot';
import type {
  HistoryRange,
  UsageHistoryJson,
  UsageMarkJson,
} from '../../shared/docker/api/advice.ts';
import { MIB } from '../../shared/docker/units.ts';
import type { ServiceRow } from '../model.ts';
import { sizeText } from '../usage.ts';
import { AXIS, Chart, colour, GRID, isolatedSamples } from './chart.ts';
import { usePolled } from './use-polled.ts';

type Props = Readonly<{
  kind: 'service' | 'node';
  id: string;
  /** The services whose names are shown with the events of a node. */
  services?: readonly ServiceRow[];
}>;

const RANGES = [
  ['day', 'Last day'],
  ['week', 'Last week'],
] as const;

const MARKS = {
  release: { label: 'release', colour: colour('--busy'), dash: [4, 4] },
  'oom-kill': { label: 'OOM kill', colour: colour('--bad'), dash: [] },
} as const;

const FIGURES = {
  CPU: {
    name: 'CPU',
    text: (cores: number) => `${Number(cores.toFixed(3))} cores`,
    minimum: 0.01,
    incrs: undefined,
  },
  MemoryBytes: {
    name: 'Memory',
    text: sizeText,
    minimum: 4 * MIB,
    incrs: Array.from({ length: 24 }, (_, power) => MIB * 2 ** power),
  },
} as const;

const MAX_LISTED_MARKS = 20;
/** The latest events are newer than the last complete step. */
const INCOMPLETE_STEPS = 3;
const MIN_STEPS = 60;

/** Plots the CPU and memory usage of a service or a node, with its releases and OOM kills. */
export function UsageHistory(props: Props) {
  const [range, setRange] = useState<HistoryRange>('day');
  return h(
    'div',
    { class: 'usage-history' },
    h(
      'div',
      { class: 'ranges', role: 'group', 'aria-label': 'time range' },
      RANGES.map(([name, label]) =>
        h(
          'button',
          { key: name, 'aria-pressed': name === range, onClick: () => setRange(name) },
          label,
        ),
      ),
      Object.entries(MARKS).map(([kind, { label }]) =>
        h('span', { key: kind, class: `key ${kind}` }, label),
      ),
    ),
    h(Range, { ...props, range, key: `${props.id} ${range}` }),
  );
}

function Range({ kind, id, services, range }: Props & Readonly<{ range: HistoryRange }>) {
  const path = `cluster/usage-history?${kind}=${id}&range=${range}`;
  const polled = usePolled<UsageHistoryJson>(path, { pauseMs: 60_000, isSlow: true });
  const { last: history, problem } = polled;
  if (history === undefined)
    return h(
      'p',
      { class: 'quiet' },
      problem === '' ? 'Loading…' : `The history is unknown: ${problem}`,
    );
  const warnings = [
    problem && `The charts may be outdated: ${problem}`,
    ...history.Warnings,
  ].filter(Boolean);
  const subjectOf = ({ ServiceID }: UsageMarkJson) =>
    services?.find((service) => service.id === ServiceID)?.name ?? 'another service';
  return [
    warnings.map((text) => h('p', { key: text, class: 'problem notice' }, text)),
    h(Figure, { history, field: 'CPU' }),
    h(Figure, { history, field: 'MemoryBytes' }),
    h(
      'ul',
      { 'aria-label': 'latest releases and OOM kills' },
      history.Marks.slice(-MAX_LISTED_MARKS)
        .reverse()
        .map((mark) =>
          h(
            'li',
            null,
            h(
              'span',
              { class: `key ${mark.Kind}` },
              MARKS[mark.Kind].label,
              kind === 'node' && ` of ${subjectOf(mark)}`,
            ),
            h('time', { dateTime: mark.At }, timeText(Date.parse(mark.At))),
          ),
        ),
    ),
  ];
}

type FigureProps = Readonly<{ history: UsageHistoryJson; field: keyof typeof FIGURES }>;

function Figure({ history, field }: FigureProps) {
  const { name, text } = FIGURES[field];
  const [pointedAt, setPointedAt] = useState<number>();
  const latest = useRef(history);
  latest.current = history;
  const data = useMemo(() => pointsOf(history, field), [history]);
  const [times, values] = data;
  const known = values.filter((value) => value !== null);
  const summary =
    known.length === 0 ? 'nothing recorded yet' : `highest average ${text(Math.max(...known))}`;
  const [time, value] = pointedAt === undefined ? [] : [times[pointedAt], values[pointedAt]];
  return h(
    'figure',
    { 'aria-label': `${name}: ${summary}` },
    h(
      'figcaption',
      null,
      h('span', { class: 'key' }, `${name}: ${summary}`),
      time !== undefined &&
        h(
          'span',
          null,
          `${timeText(time * 1000)}: ${typeof value === 'number' ? text(value) : 'nothing recorded'}`,
        ),
    ),
    h(Chart, { data, options: () => options(field, () => latest.current.Marks, setPointedAt) }),
  );
}

/** Returns the times in seconds and the values to plot. A young history fills the chart. */
function pointsOf(
  history: UsageHistoryJson,
  field: FigureProps['field'],
): [number[], (number | null)[]] {
  const { Start, StepSeconds, Marks, [field]: averages } = history;
  const values = [...averages, ...Array<null>(INCOMPLETE_STEPS).fill(null)];
  const times = values.map((_, step) => Date.parse(Start) / 1000 + (step + 0.5) * StepSeconds);
  const firstMark = Marks[0] ? Date.parse(Marks[0].At) / 1000 - StepSeconds : Infinity;
  const first = times.findIndex(
    (time, step) => values[step] !== null || time >= firstMark || step >= values.length - MIN_STEPS,
  );
  return [times.slice(first), values.slice(first)];
}

function options(
  field: FigureProps['field'],
  marks: () => readonly UsageMarkJson[],
  onPoint: (step: number | undefined) => void,
): Omit<uPlot.Options, 'width' | 'height'> {
  const { text, minimum, incrs } = FIGURES[field];
  const timeLabel = (seconds: number) => {
    const at = new Date(seconds * 1000);
    const isMidnight = at.getHours() + at.getMinutes() === 0;
    return at.toLocaleString(
      'en-GB',
      isMidnight ? { day: 'numeric', month: 'short' } : { timeStyle: 'short' },
    );
  };
  return {
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { show: false } },
    scales: {
      y: { range: (_, __, max) => [0, Math.max(minimum, (max ?? 0) * 1.15)] },
    },
    axes: [
      {
        ...AXIS,
        grid: { show: false },
        space: 70,
        size: 24,
        values: (_, all) => all.map(timeLabel),
      },
      { ...AXIS, grid: GRID, size: 76, ...(incrs && { incrs }), values: (_, all) => all.map(text) },
    ],
    series: [
      {},
      {
        stroke: colour('--accent'),
        fill: colour('--accent-soft'),
        width: 1.5,
        points: { show: false, size: 4, fill: colour('--accent'), filter: isolatedSamples },
      },
    ],
    hooks: {
      draw: [(chart) => drawMarks(chart, marks())],
      setCursor: [({ cursor }) => onPoint(cursor.idx ?? undefined)],
    },
  };
}

function drawMarks(chart: uPlot, marks: readonly UsageMarkJson[]): void {
  const { ctx, bbox } = chart;
  ctx.save();
  ctx.lineWidth = devicePixelRatio;
  for (const { At, Kind } of marks) {
    const x = Math.round(chart.valToPos(Date.parse(At) / 1000, 'x', true)) + 0.5;
    ctx.strokeStyle = MARKS[Kind].colour();
    ctx.setLineDash(MARKS[Kind].dash.map((length) => length * devicePixelRatio));
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
  }
  ctx.restore();
}

function timeText(atMs: number): string {
  return new Date(atMs).toLocaleString('en-GB', {
    weekday: 'short',
    hour: '2-digit',
    minute: '2-digit',
  });
}

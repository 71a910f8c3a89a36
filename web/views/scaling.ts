import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import uPlot from 'uplot';
import type { ScaleRecordJson } from '../../shared/docker/api/extensions.ts';
import { watchScaling } from '../io/feeds.ts';
import { decisionsOf, type Sample, withSamples } from '../scaling.ts';
import { AXIS, Chart, colour, GRID, isolatedSamples } from './chart.ts';
import { List } from './list.ts';
import { Time } from './parts.ts';

/** The autoscaling view of a service: a chart of task count and load, and each decision with its reason. */
export function Scaling({ id, name }: Readonly<{ id: string; name: string }>) {
  const [samples, setSamples] = useState<readonly Sample[]>([]);
  const [decisions, setDecisions] = useState<readonly ScaleRecordJson[]>([]);
  const [now, setNow] = useState('');
  const [forecast, setForecast] = useState('');
  useEffect(() => {
    const stop = new AbortController();
    setSamples([]);
    setDecisions([]);
    setNow('');
    setForecast('');
    watchScaling(
      id,
      (shown) => {
        setSamples((seen) => withSamples(seen, shown));
        setDecisions(decisionsOf(shown));
        setNow(shown.Last?.Message ?? '');
        setForecast(shown.Forecast?.Messages.join('; ') ?? '');
      },
      stop.signal,
    );
    return () => stop.abort();
  }, [id]);
  return h(
    'div',
    { class: 'scaling' },
    h(LoadChart, { samples, name }),
    now !== '' && h('p', { class: 'now', title: now }, now),
    forecast !== '' && h('p', { class: 'forecast' }, `Forecast: ${forecast}`),
    h(List<ScaleRecordJson>, {
      label: `scaling decisions of ${name}`,
      items: decisions,
      rowHeight: 30,
      keyOf: ({ At }) => At,
      empty: 'No scaling events yet.',
      draw: ({ At, From, To, Message }) =>
        h(
          'div',
          { class: 'cells decision' },
          h(Time, { atMs: Date.parse(At) }),
          h('span', { class: To > From ? 'change up' : 'change down' }, `${From} → ${To}`),
          h('span', { class: 'reason', title: Message }, Message),
        ),
    }),
  );
}

function LoadChart({ samples, name }: Readonly<{ samples: readonly Sample[]; name: string }>) {
  const data: uPlot.AlignedData = [
    samples.map(({ atMs }) => atMs / 1000),
    samples.map(({ tasks }) => tasks ?? null),
    samples.map(({ load }) => (load === undefined ? null : load * 100)),
  ];
  const last = samples.at(-1);
  const load =
    last?.load === undefined
      ? 'load unknown'
      : `${last.metric} at ${Math.round(last.load * 100)} % of the target`;
  return h(
    'figure',
    { 'aria-label': last ? `${name}: ${last.tasks} tasks, ${load}` : `${name}: no readings yet` },
    h(
      'figcaption',
      null,
      h('span', { class: 'key tasks' }, `tasks ${last?.tasks ?? ''}`),
      h('span', { class: 'key load' }, last ? load : 'load'),
    ),
    h(Chart, { options, data }),
  );
}

function options(): Omit<uPlot.Options, 'width' | 'height'> {
  const stepped = uPlot.paths.stepped?.({ align: 1 });
  return {
    legend: { show: false },
    cursor: { drag: { x: false, y: false }, points: { show: false } },
    scales: {
      tasks: { range: (_, __, max) => [0, Math.max(2, Math.ceil((max ?? 1) * 1.15))] },
      load: { range: (_, __, max) => [0, Math.max(120, (max ?? 0) * 1.1)] },
    },
    axes: [
      { ...AXIS, grid: { show: false }, values: '{HH}:{mm}:{ss}', space: 70, size: 24 },
      {
        ...AXIS,
        scale: 'tasks',
        grid: GRID,
        size: 34,
        incrs: [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000],
      },
      {
        ...AXIS,
        scale: 'load',
        side: 1,
        grid: { show: false },
        size: 44,
        values: (_, all) => all.map((value) => `${value}%`),
      },
    ],
    series: [
      {},
      {
        scale: 'tasks',
        stroke: colour('--accent'),
        fill: colour('--accent-soft'),
        width: 2,
        points: { show: false },
        ...(stepped && { paths: stepped }),
      },
      {
        scale: 'load',
        stroke: colour('--load'),
        width: 1.5,
        // A sample between two gaps has no line, so it is drawn as a point.
        points: { show: false, size: 4, fill: colour('--load'), filter: isolatedSamples },
      },
    ],
  };
}

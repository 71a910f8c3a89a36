import { h } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import type { ScaleRecordJson } from '../../shared/docker/api/extensions.ts';
import { watchScaling } from '../io/feeds.ts';
import { themeChanges } from '../io/theme.ts';
import { decisionsOf, type Sample, withSamples } from '../scaling.ts';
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
    h(Chart, { samples, name }),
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

const HEIGHT = 150;

function Chart({ samples, name }: Readonly<{ samples: readonly Sample[]; name: string }>) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  useEffect(() => {
    const element = box.current;
    if (element === null) return;
    const chart = new uPlot(options(element.clientWidth), [[], [], []], element);
    plot.current = chart;
    const observer = new ResizeObserver(() =>
      chart.setSize({ width: element.clientWidth, height: HEIGHT }),
    );
    observer.observe(element);
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    const redraw = () => chart.redraw();
    scheme.addEventListener('change', redraw);
    themeChanges.addEventListener('change', redraw);
    return () => {
      scheme.removeEventListener('change', redraw);
      themeChanges.removeEventListener('change', redraw);
      observer.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(() => {
    plot.current?.setData([
      samples.map(({ atMs }) => atMs / 1000),
      samples.map(({ tasks }) => tasks ?? null),
      samples.map(({ load }) => (load === undefined ? null : load * 100)),
    ]);
  }, [samples]);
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
    h('div', { class: 'chart', ref: box }),
  );
}

/** Returns a getter for a stylesheet colour, so that the chart follows changes between light and dark themes. */
const colour = (name: string) => () => getComputedStyle(document.body).getPropertyValue(name);

/** Returns the indexes of the samples of a series whose neighbours are both gaps. */
function isolatedSamples(chart: uPlot, series: number): number[] | null {
  const values = [...(chart.data[series] ?? [])];
  const isSet = (index: number) => typeof values[index] === 'number';
  const found = [...values.keys()].filter((at) => isSet(at) && !isSet(at - 1) && !isSet(at + 1));
  return found.length > 0 ? found : null;
}

function options(width: number): uPlot.Options {
  const axis = { stroke: colour('--quiet'), ticks: { show: false }, font: '11px system-ui' };
  const grid = { stroke: colour('--line'), width: 1 };
  const stepped = uPlot.paths.stepped?.({ align: 1 });
  return {
    width,
    height: HEIGHT,
    legend: { show: false },
    cursor: { drag: { x: false, y: false }, points: { show: false } },
    scales: {
      tasks: { range: (_, __, max) => [0, Math.max(2, Math.ceil((max ?? 1) * 1.15))] },
      load: { range: (_, __, max) => [0, Math.max(120, (max ?? 0) * 1.1)] },
    },
    axes: [
      { ...axis, grid: { show: false }, values: '{HH}:{mm}:{ss}', space: 70, size: 24 },
      {
        ...axis,
        scale: 'tasks',
        grid,
        size: 34,
        incrs: [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000],
      },
      {
        ...axis,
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

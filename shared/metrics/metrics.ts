import type { Metric, MetricSample } from '../gen/shoal/v1/control.ts';
import { METRICS } from './table.ts';

type Labels = Readonly<Record<string, string>>;
type Values = number | readonly (readonly [Labels, number])[];

type Name = keyof typeof METRICS;
type LabelName<N extends Name> = (typeof METRICS)[N]['labels'][number];
/** A single value if the metric has no labels, and otherwise one value per label set. */
type ValuesOf<N extends Name> = [LabelName<N>] extends [never]
  ? number
  : readonly (readonly [Readonly<Record<LabelName<N>, string>>, number])[];

/** Returns the current values of a metric that is declared in table.ts. */
export function metric<N extends Name>(name: N, values: ValuesOf<N>): Metric {
  const { help, type } = METRICS[name];
  return { name, help, type, samples: samples(values) };
}

/** `buckets` has each upper bound with the number of observations up to that bound. */
type Distribution = Readonly<{
  buckets: readonly (readonly [number, number])[];
  count: number;
  sum: number;
}>;

/** Returns the current values of a histogram that is declared in table.ts. */
export function histogram<N extends Name>(
  name: N,
  values: readonly (readonly [Readonly<Record<LabelName<N>, string>>, Distribution])[],
): Metric {
  const { help, type } = METRICS[name];
  const all = values.flatMap(([labels, { buckets, count, sum }]): MetricSample[] => [
    ...[...buckets, ['+Inf', count] as const].map(([bound, value]) => ({
      suffix: '_bucket',
      labels: { ...labels, le: String(bound) },
      value,
    })),
    { suffix: '_sum', labels, value: sum },
    { suffix: '_count', labels, value: count },
  ]);
  return { name, help, type, samples: all };
}

function samples(values: Values): MetricSample[] {
  if (typeof values === 'number') return [{ labels: {}, value: values }];
  return values.map(([labels, value]) => ({ labels: { ...labels }, value }));
}

const OPEN_METRICS = 'application/openmetrics-text';

export type MetricsText = Readonly<{ contentType: string; body: string }>;

/**
 * Formats metrics for Prometheus. Uses OpenMetrics if the HTTP Accept header requests it, and otherwise the classic
 * text format.
 */
export function metricsText(metrics: readonly Metric[], accept = ''): MetricsText {
  const isOpen = accept.includes(OPEN_METRICS);
  const lines: string[] = [];
  for (const { name, help, type, samples } of mergeByName(metrics)) {
    if (samples.length === 0) continue;
    // In OpenMetrics, the family name of a counter omits the `_total` suffix of its samples.
    const family = isOpen && type === 'counter' ? name.replace(/_total$/, '') : name;
    lines.push(`# HELP ${family} ${escaped(help, false)}`, `# TYPE ${family} ${type}`);
    for (const { labels, value, suffix = '' } of samples) {
      lines.push(`${name}${suffix}${labelsText(labels)} ${value}`);
    }
  }
  if (isOpen) lines.push('# EOF');
  const version = isOpen ? `${OPEN_METRICS}; version=1.0.0` : 'text/plain; version=0.0.4';
  return { contentType: `${version}; charset=utf-8`, body: `${lines.join('\n')}\n` };
}

/** Merges metrics with the same name, because shoald and the manager both report process metrics. */
function mergeByName(metrics: readonly Metric[]): Iterable<Metric> {
  const byName = new Map<string, Metric>();
  for (const next of metrics) {
    const before = byName.get(next.name);
    const samples = [...(before?.samples ?? []), ...next.samples];
    byName.set(next.name, { ...(before ?? next), samples });
  }
  return byName.values();
}

function labelsText(labels: Labels): string {
  const entries = Object.entries(labels);
  if (entries.length === 0) return '';
  return `{${entries.map(([name, value]) => `${name}="${escaped(value, true)}"`).join(',')}}`;
}

const ESCAPES: Readonly<Record<string, string>> = { '\\': '\\\\', '\n': '\\n', '"': '\\"' };

function escaped(text: string, isQuoted: boolean): string {
  return text.replace(isQuoted ? /[\\\n"]/g : /[\\\n]/g, (found) => ESCAPES[found] ?? found);
}

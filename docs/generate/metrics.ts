import { metricLabelOf, SHOWN_LABELS } from '../../agent/api/engine/host-metrics.ts';
import { METRICS, type MetricInfo } from '../../shared/metrics/table.ts';
import { code, fromTemplate, plainText, table } from './page.ts';

/** Renders the metrics reference, which has one table per topic. */
export function renderMetrics(): string {
  const topics = Map.groupBy(Object.entries<MetricInfo>(METRICS), ([, { topic }]) => topic);
  const tables = [...topics].map(([topic, entries]) => [
    topic,
    table(
      ['Metric', 'Type', 'Labels', 'Description'],
      entries.map(([name, { type, labels, help }]) => [
        code(name),
        type,
        labels.map(code).join(', '),
        plainText(help),
      ]),
    ),
  ]);
  return fromTemplate('metrics.md.in', {
    ...Object.fromEntries(tables),
    'container-labels': table(
      ['Container label', 'Metric label'],
      SHOWN_LABELS.map((label) => [code(label), code(metricLabelOf(label))]),
    ),
  });
}

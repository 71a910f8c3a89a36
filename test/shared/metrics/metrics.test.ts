import test from 'ava';
import { metric, metricsText } from '../../../shared/metrics/metrics.ts';
import { METRICS as DECLARED } from '../../../shared/metrics/table.ts';

const gauge = (name: string, help: string, values: [Record<string, string>, number][]) => ({
  name,
  help,
  type: 'gauge',
  samples: values.map(([labels, value]) => ({ labels, value })),
});
const counter = (name: string, help: string, value: number) => ({
  ...gauge(name, help, [[{}, value]]),
  type: 'counter',
});

const METRICS = [
  gauge('a_bytes', 'First\nline \\ "two".', [[{ name: 'x"\\\n' }, 1.5]]),
  counter('b_total', 'B.', 3),
  gauge('nothing', 'Has no samples.', []),
  gauge('a_bytes', 'Of another program.', [[{ name: 'y' }, 2]]),
];

test('each metric appears once, with all its samples and with strings escaped', (t) => {
  const { contentType, body } = metricsText(METRICS);
  t.is(contentType, 'text/plain; version=0.0.4; charset=utf-8');
  t.is(
    body,
    `# HELP a_bytes First\\nline \\\\ "two".
# TYPE a_bytes gauge
a_bytes{name="x\\"\\\\\\n"} 1.5
a_bytes{name="y"} 2
# HELP b_total B.
# TYPE b_total counter
b_total 3
`,
  );
});

test('OpenMetrics output declares a counter without its _total suffix and ends with EOF', (t) => {
  const accept = 'application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5';
  const { contentType, body } = metricsText([counter('b_total', 'B.', 3)], accept);
  t.is(contentType, 'application/openmetrics-text; version=1.0.0; charset=utf-8');
  t.is(body, '# HELP b B.\n# TYPE b counter\nb_total 3\n# EOF\n');
});

test('metric() takes the type and help text from the declaration', (t) => {
  t.deepEqual(metric('process_cpu_seconds_total', [[{ program: 'shoald' }, 2]]), {
    name: 'process_cpu_seconds_total',
    type: 'counter',
    help: DECLARED.process_cpu_seconds_total.help,
    samples: [{ labels: { program: 'shoald' }, value: 2 }],
  });
  t.deepEqual(metric('shoal_raft_term', 3).samples, [{ labels: {}, value: 3 }]);
});

test('the name of every counter ends in _total', (t) => {
  for (const [name, { type }] of Object.entries(DECLARED)) {
    if (type === 'counter') t.regex(name, /_total$/);
  }
});

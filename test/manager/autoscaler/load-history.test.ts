import test from 'ava';
import { LoadHistory } from '../../../manager/autoscaler/load-history.ts';
import { MetricReading } from '../../../shared/gen/shoal/v1/autoscale.ts';

const reading = (name: string, value?: number, ratio?: number) =>
  MetricReading.fromPartial({ name, target: 4, value, ratio });
const GAP = Number.NaN;

test('missing readings and missed intervals are gaps', (t) => {
  const history = new LoadHistory();
  t.is(history.samples(0, 0), undefined);
  history.add(10_000, 0, [reading('queue', 2), reading('removed', 1, 1)]);
  history.add(11_000, 9, [reading('queue', 99, 99)]);
  history.add(15_000, 1, [reading('queue')]);
  history.add(25_000, 2, [reading('queue', 16, 2), reading('added', 1, 0.25)]);
  t.deepEqual(history.samples(1_026_000, 26_000), {
    startAtMs: 1_010_000,
    intervalMs: 5_000,
    replicas: [0, 1, GAP, 2],
    metrics: [
      { name: 'queue', values: [2, GAP, GAP, 16], loads: [0.5, GAP, GAP, 2] },
      { name: 'added', values: [GAP, GAP, GAP, 1], loads: [GAP, GAP, GAP, 0.25] },
    ],
  });
});

test('the history covers half an hour, and old samples do not reappear after a pause', (t) => {
  const history = new LoadHistory();
  for (let second = 0; second < 3_600; second++) history.add(second * 1000, second, []);
  const replicas = history.samples(0, 0)?.replicas ?? [];
  t.deepEqual([replicas.length, replicas[0], replicas.at(-1)], [360, 1_800, 3_595]);
  history.add(86_400_000, 7, []);
  t.deepEqual(history.samples(0, 0)?.replicas.filter(Number.isFinite), [7]);
});

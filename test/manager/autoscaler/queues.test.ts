import test from 'ava';
import { shouldPersistMemory } from '../../../manager/autoscaler/persisted-memory.ts';
import type { MetricInput, QueueFacts } from '../../../manager/autoscaler/types.ts';
import { missingQueue } from '../../../manager/problems/services.ts';
import { AutoscaleMetric, type ScaleMemory } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { Autoscaling } from '../../../shared/gen/shoal/v1/objects.ts';
import { scaledService } from './leader-fixture.ts';
import { ask, list, type TaskRow } from './support/decisions.ts';

const bullmq = (perReplica = 1, database = 0) =>
  AutoscaleMetric.fromPartial({
    kind: {
      $case: 'bullmq',
      value: { address: 'redis:6379', queues: 'mail', database, target: { perReplica } },
    },
  });
const reading = (jobs: number, facts: QueueFacts): MetricInput => ({
  kind: 'value',
  value: { stable: jobs, fast: jobs },
  ...facts,
});

type Row = readonly [tasks: readonly TaskRow[], perReplica: number, running: number, to: number];

for (const [title, [tasks, perReplica, running, to]] of Object.entries<Row>({
  'wake a service': [[], 1, 0, 1],
  'double the count of busy workers': [[0, 0], 1, 2, 4],
  'double the count if per-replica is above the concurrency': [[0, 0], 20, 2, 4],
  'add no worker while one is idle': [[0, 0], 1, 1, 2],
  'add no worker while one is starting': [[0, 'starting'], 5, 5, 2],
  'add no worker while one is new': [[0, { young: 0 }], 5, 5, 2],
})) {
  test(`jobs that a limit can hold back ${title}`, (t) => {
    const { replicas } = ask({
      spec: { min: 0, max: 100, metrics: [bullmq(perReplica)] },
      replicas: tasks.length,
      tasks,
      metrics: [reading(200, { uncertain: { jobs: 200 - Math.max(1, running), running } })],
    });
    t.is(replicas, to);
  });
}

test('a limited queue overloads a service at its maximum only if all workers are busy', (t) => {
  const overload = (given: MetricInput) =>
    ask({ spec: { max: 3, metrics: [bullmq()] }, replicas: 3, metrics: [given] }).memory.overload;
  t.is(overload(reading(200, { uncertain: { jobs: 197, running: 3 } }))?.reason, 'at-max');
  t.is(overload(reading(200, { uncertain: { jobs: 198, running: 2 } })), undefined);
  t.is(overload(reading(1, { held: 199 })), undefined);
});

function decideAtZero(given: MetricInput, memory: Partial<ScaleMemory> = {}, metric = bullmq()) {
  const autoscale = { min: 0, max: 3, metrics: [metric] };
  const decision = ask({ spec: autoscale, replicas: 0, metrics: [given], memory });
  const scaling = Autoscaling.fromPartial({ memory: decision.memory });
  return { ...decision, ...missingQueue(scaling, scaledService({ replicas: 0, autoscale })) };
}

test('a queue is reported until it is first found, and its first job wakes the service', (t) => {
  const absent = reading(0, { absent: ['queue mail'] });
  const first = decideAtZero(absent);
  t.is(first.cause, 'bullmq mail: the queue mail does not exist');
  t.regex(first.record.message, /^idle: .*; bullmq mail: the queue mail does not exist$/);
  const failed = decideAtZero({ kind: 'error', error: 'refused', failures: 1 }, first.memory);
  t.is(failed.cause, first.cause);

  const woken = decideAtZero(reading(1, { absent: [] }), first.memory);
  t.deepEqual([woken.replicas, woken.cause], [1, undefined]);
  t.is(shouldPersistMemory({ memory: first.memory, atMs: 0 }, woken.memory, 1, 0), 'now');
  t.is(decideAtZero(absent, woken.memory, bullmq(5)).cause, undefined, 'it has existed');
  t.is(decideAtZero(absent, woken.memory, bullmq(1, 2)).cause, first.cause, 'another database');
});

test('a list that was never found is explained, but is no problem', (t) => {
  const { cause, record } = decideAtZero(reading(0, { absent: ['key jobs'] }), {}, list(1));
  t.is(cause, undefined);
  t.regex(record.message, /has never found the key jobs/);
});

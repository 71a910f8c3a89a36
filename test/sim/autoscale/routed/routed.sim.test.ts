import test, { type ExecutionContext } from 'ava';
import { replay } from '../../../../manager/autoscaler/replay.ts';
import { GROWTH } from '../../../../manager/autoscaler/routed/step.ts';
import { sample } from '../../../support/sample.ts';
import { type Run, runScenario, summarize } from './closed-loop.ts';
import { SCENARIOS } from './scenarios.ts';

const SEED = 3;

/** Runs a scenario, and checks that its decisions replay exactly and cause few Raft writes. */
function run(t: ExecutionContext, name: keyof typeof SCENARIOS): Run {
  const result = runScenario(SCENARIOS[name], SEED);
  t.deepEqual(
    replay(undefined, result.records).flatMap(({ differs }) => differs),
    [],
  );
  between(t, result.writes, 1, result.seconds.length / 12);
  return result;
}

function between(t: ExecutionContext, value: number, low: number, high: number): void {
  t.true(value >= low && value <= high, `${value} is not between ${low} and ${high}`);
}

// 400 requests per second saturate 8 replicas, and 100 saturate 2.
for (const [name, recoveredAt] of sample(
  [
    ['step', 70],
    ['step, slow start', 115],
    ['step, cold tasks', 90],
    ['step, new leaders', 70],
    ['step, sampled latency', 105],
    ['step, no queue', 105],
    ['concurrency: step', 75],
  ] as const,
  1,
)) {
  test(`${name}: the target is reached and kept, also while scaling down`, (t) => {
    const result = run(t, name);
    between(t, summarize(result, recoveredAt).slowShare, 0, 0.01);
    const high = summarize(result, 320, 700);
    between(t, high.min, 9, 12);
    between(t, high.changes, 0, 2);
    const low = summarize(result, 850);
    between(t, low.min, 3, 4);
    between(t, low.max, 3, 4);
    t.is(summarize(result).bottleneckShare, 0);
  });
}

test('an explicit rate policy also limits a calculated step', (t) => {
  const { records } = runScenario(SCENARIOS['step, explicit rate policy'], SEED);
  const steps = records.filter(({ from, to }) => to > from);
  t.true(steps.length > 3);
  for (const { from, to } of steps) between(t, to - from, 1, 2);
});

test('a service in which every request times out is scaled up until it recovers', (t) => {
  const result = run(t, 'step, short timeout');
  between(t, summarize(result, 100).slowShare, 0, 0.01);
  between(t, summarize(result, 400).max, 9, 13);
  const { min, max, throughput, slowShare } = summarize(result, 800);
  between(t, min, 9, 20);
  between(t, max, 9, 20);
  between(t, throughput, 390, 410);
  between(t, slowShare, 0, 0.01);
});

test('a dependency that hangs is reported, and does not remove the replicas that the load needs', (t) => {
  const result = run(t, 'a dependency hangs');
  between(t, summarize(result).min, 5, 8);
  between(t, summarize(result, 100, 500).bottleneckShare, 0.7, 1);
});

test('visitors who share an address keep their tasks in a collapse', (t) => {
  const result = run(t, 'collapse behind a load balancer');
  const counts = result.seconds.slice(60, 660).map(({ replicas }) => replicas);
  const unserved = counts.filter((_, at) => result.seconds[60 + at]?.served === 0);
  t.true(unserved.length > 120);
  t.deepEqual(
    unserved,
    unserved.toSorted((a, b) => a - b),
  );
});

// 200 requests per second saturate 4 replicas. The hang lasts from second 150 to 450.
for (const name of sample(
  Object.keys(SCENARIOS).filter((one) => one.startsWith('hang, ')),
  1,
)) {
  test(`${name}: the count neither falls nor reaches the maximum, and returns afterwards`, (t) => {
    const result = run(t, name as keyof typeof SCENARIOS);
    const counts = result.seconds.slice(149, 450).map(({ replicas }) => replicas);
    t.deepEqual(
      counts,
      counts.toSorted((a, b) => a - b),
    );
    between(t, summarize(result, 150).max, 5, 16);
    between(t, summarize(result, 260, 450).bottleneckShare, 0.6, 1);
    between(t, summarize(result, 660).min, 4, 7);
    t.is(summarize(result, 550).bottleneckShare, 0);
  });
}

// The burst lasts from second 60 to 660. `need` is the lowest count that meets the target.
for (const [name, need] of sample(
  [
    ['burst from zero, patience 2 s', 5],
    ['burst from zero, patience 5 s', 5],
    ['burst from zero, retries', 5],
    ['burst from zero, large', 14],
    ['burst from zero, many workers', 3],
    ['burst from zero, rejections', 4],
    ['burst from zero, three proxies', 6],
    ['burst, patience 2 s', 7],
    ['burst, patience 5 s', 7],
    ['burst, large', 14],
    ['burst, rejections', 9],
    ['burst, no queue', 7],
  ] as const,
  2,
)) {
  test(`${name}: impatient visitors are served, and the count settles near the need`, (t) => {
    const result = run(t, name);
    between(t, summarize(result, 80, 240).servedShare, 0.9, 1);
    between(t, summarize(result, 630, 660).max, need, 1.5 * need);
  });
}

test('a burst beside long polls is served, although the polls keep missing the target', (t) => {
  const result = run(t, 'burst beside long polls');
  between(t, summarize(result, 80, 240).servedShare, 0.9, 1);
  between(t, summarize(result, 630, 660).max, 7, 14);
  between(t, result.seconds.at(-1)?.replicas ?? 0, 1, 2);
});

test('a burst beyond the maximum keeps all tasks, and is an overload until it ends', (t) => {
  const { seconds } = run(t, 'burst beyond the maximum');
  t.true(seconds.slice(100, 660).every((one) => one.replicas === 20 && one.overload === 'at-max'));
  t.like(seconds.at(-1), { replicas: 0, overload: undefined });
});

test('a saturated host does not hold a service at its maximum', (t) => {
  const result = run(t, 'burst, saturated host');
  t.like(result.seconds[300], { overload: 'no-help' });
  between(t, summarize(result, 220, 390).max, 1, 10);
});

// Long polls that get no response cannot be told from a hang, so the tasks of each attempt stay.
for (const [name, highest] of [
  ['long polls', 3],
  ['slow endpoint', 2],
  ['maintenance page', 2],
] as const) {
  test(`${name}: few tasks are added, and the explanation guesses no cause`, (t) => {
    const result = run(t, name);
    t.is(summarize(result, 260, 320).max, highest - 1);
    between(t, summarize(result, 260, 660).max, 1, highest);
    t.like(
      result.seconds.find(({ reason, overload }) => reason === 'bottleneck' && overload),
      { overload: 'no-help' },
    );
    t.false(result.records.some(({ message }) => /database|dependenc|probably/.test(message)));
  });
}

test('open WebSockets are not mistaken for requests that hang', (t) => {
  const result = run(t, 'load stops, open WebSockets');
  t.is(summarize(result).bottleneckShare, 0);
  t.is(result.seconds.at(-1)?.replicas, 1);
});

test('a cold start from zero is no bottleneck, and idle time alone trains no forecast', (t) => {
  const result = run(t, 'cold start from zero');
  between(t, summarize(result).max, 1, 2);
  t.is(summarize(result).bottleneckShare, 0);
  t.is(result.seconds.at(-1)?.replicas, 0);
  t.false(result.records.some(({ inputJson }) => inputJson.includes('"outlook"')));
});

test('a ramp is followed up and down', (t) => {
  const { slowShare, max, mean, bottleneckShare } = summarize(run(t, 'ramp'));
  between(t, slowShare, 0, 0.015);
  between(t, max, 8, 12);
  between(t, mean, 4, 7);
  t.is(bottleneckShare, 0);
});

for (const name of ['too many replicas', 'too many replicas, waiting on I/O'] as const) {
  test(`${name}: the count falls and then stays`, (t) => {
    const result = run(t, name);
    between(t, summarize(result).slowShare, 0, 0.01);
    const settled = summarize(result, 900);
    between(t, settled.max, 3, 5);
    between(t, settled.changes, 0, 1);
  });
}

test('three proxies: the count falls although some requests wait at any count', (t) => {
  const result = run(t, 'too many replicas, three proxies');
  between(t, summarize(result).slowShare, 0, 0.05);
  const settled = summarize(result, 600);
  between(t, settled.max, 6, 9);
  between(t, settled.changes, 0, 2);
});

// The latency is so close to the target that a scale-down fails with most seeds, and adds tasks for about 100 s.
test('twenty proxies: the count falls although some requests wait at any count', (t) => {
  const result = run(t, 'too many replicas, twenty proxies');
  between(t, summarize(result).slowShare, 0, 0.05);
  const settled = summarize(result, 600);
  between(t, settled.min, 6, 15);
  between(t, settled.mean, 6, 17);
  // A failed scale-down causes one step, and no second one.
  between(t, settled.max, 6, Math.ceil(GROWTH.min * 15));
});

test('clients that wait for each response do not drive the count up once the target is met', (t) => {
  const { slowShare, max, bottleneckShare } = summarize(run(t, 'a fixed number of clients'), 100);
  between(t, slowShare, 0, 0.05);
  between(t, max, 8, 12);
  t.is(bottleneckShare, 0);
});

test('single slow responses of a quiet service add no replica', (t) => {
  const result = run(t, 'low traffic');
  t.true(summarize(result).slowShare > 0);
  t.is(summarize(result, 100).max, 1);
});

test('a target below the base latency adds no replica, and is explained', (t) => {
  const result = run(t, 'target below the base latency');
  t.is(summarize(result).max, 1);
  between(t, summarize(result).bottleneckShare, 0.9, 1);
  t.true(result.records.some(({ message }) => message.includes('requests do not queue')));
});

test('a brief outage of a dependency leaves no replicas behind', (t) => {
  t.is(summarize(run(t, 'brief outage of a dependency'), 900).max, 1);
});

// The arrivals would need 8 tasks if the database were quick enough.
for (const name of [
  'database',
  'database, new leaders',
  'database, sampled latency',
  'concurrency: database',
] as const) {
  test(`${name}: useless replicas are removed without losing throughput`, (t) => {
    const result = run(t, name);
    between(t, summarize(result, 240, 390).max, 4, 8);
    const { mean, throughput, bottleneckShare } = summarize(result, 240);
    between(t, mean, 4, 10);
    between(t, throughput, 147, 153);
    between(t, bottleneckShare, 0.7, 1);
    t.regex(
      result.records.find(({ reason }) => reason === 'bottleneck')?.message ?? '',
      /^more replicas do not help.* 8 tasks \(.* served.*\) with 12 tasks \(.* served.*\); limited to 6 tasks/,
    );
  });
}

test('a step that causes errors is undone within seconds, and reported', (t) => {
  const result = run(t, 'database lacks connections');
  between(t, summarize(result, 60, 75).max, 5, 8);
  between(t, summarize(result, 75, 360).max, 3, 4);
  t.true(result.records.some(({ message }) => message.includes('made things worse')));
});

// With about half of the seeds, a chance peak adds tasks for a few minutes. That is one step, and no second one.
test('pages that cannot meet the target get the tasks that their rate needs', (t) => {
  const { min, mean, max, servedShare } = summarize(run(t, 'slow pages'), 200);
  between(t, mean, 4, 8);
  between(t, max, 4, Math.ceil(GROWTH.min * min));
  t.is(servedShare, 1);
});

test('a service that is saturated at its maximum is not reported as a bottleneck', (t) => {
  const result = run(t, 'step, low maximum');
  t.is(summarize(result).bottleneckShare, 0);
  t.like(result.seconds[600], { replicas: 6, reason: 'at-max' });
});

test('scaling resumes before the next probe is due when the bottleneck goes away', (t) => {
  const result = run(t, 'database is upgraded');
  const { slowShare, bottleneckShare } = summarize(result, 310);
  between(t, slowShare, 0, 0.01);
  between(t, summarize(result, 800).max, 7, 9);
  t.is(bottleneckShare, 0);
});

for (const name of ['slow dependency', 'concurrency: slow dependency'] as const) {
  test(`${name}: useless tasks are removed again, and probes do not raise the count`, (t) => {
    const result = run(t, name);
    const limited = summarize(result, 280, 400);
    between(t, limited.max, 3, 5);
    t.is(limited.bottleneckShare, 1);
    t.true(summarize(result, 400, 600).max > limited.max);
    t.like(summarize(result, 620, 1000), { max: limited.max, bottleneckShare: 1 });
  });
}

test('a service behind a slow dependency still grows with its load', (t) => {
  const { throughput, min } = summarize(run(t, 'slow dependency, then more load'), 560);
  between(t, throughput, 295, 305);
  between(t, min, 7, 10);
});

for (const name of ['concurrency: step, waiting on I/O', 'concurrency: WebSockets'] as const) {
  test(`${name}: the count is proportional while the latency is as usual`, (t) => {
    const result = run(t, name);
    between(t, summarize(result, 80).min, 10, 12);
    t.is(summarize(result).bottleneckShare, 0);
  });
}

import test from 'ava';
import {
  type Answer,
  type Ask,
  ask,
  broken,
  cpu,
  list,
  NOW,
  plain,
  requests,
} from './support/decisions.ts';

/**
 * Cases from the replica calculator of Kubernetes HPA v2, first for one metric and then for several. Stabilization,
 * rate policies and the fast window are disabled.
 */
const ROWS: readonly [string, Ask, Answer][] = [
  // ---- utilization, all tasks measured
  [
    '3 tasks at 50 % of 30 % need 5',
    up(0.3, 3, [0.3, 0.5, 0.7]),
    { to: 5, reason: 'above-target' },
  ],
  [
    '5 tasks at 28 % of 50 % need 3',
    up(0.5, 5, [0.1, 0.3, 0.5, 0.25, 0.25]),
    { to: 3, reason: 'below-target' },
  ],
  [
    '3 tasks at 102 % of 100 % stay',
    up(1, 3, [1.01, 1.03, 1.02]),
    { to: 3, reason: 'within-tolerance' },
  ],
  ['a target above 100 % is valid', up(1.5, 2, [3, 3]), { to: 4 }],
  ['1 task at 10 times its target needs 10', up(0.1, 1, [1]), { to: 10 }],
  ['1 task without load stays at 1', up(0.7, 1, [0]), { to: 1, reason: 'at-min' }],
  [
    '10 tasks without load scale to the minimum',
    up(0.7, 10, fill(10, 0)),
    { to: 1, reason: 'below-target' },
  ],
  ['a fraction of a task is rounded up', up(0.7, 3, fill(3, 0.8)), { to: 4 }],
  ['an integer result is not rounded up', up(0.7, 10, fill(10, 0.84)), { to: 12 }],
  ['1.1 times 10 is 11 despite floating-point error', up(0.5, 10, fill(10, 0.56), 0), { to: 12 }],
  [
    'the count stays when one task fewer could not carry the load',
    up(0.7, 2, [0.5, 0.5]),
    { to: 2, reason: 'as-needed' },
  ],
  ['a single task below its target stays', up(0.7, 1, [0.3]), { to: 1, reason: 'as-needed' }],
  [
    'uneven load is averaged',
    up(0.5, 4, [0.8, 0.8, 0.2, 0.2]),
    { to: 4, reason: 'within-tolerance' },
  ],
  [
    'precision is 0.1 %, so 70.09 % is 70 %',
    up(0.7, 10, fill(10, 0.7009), 0),
    { to: 10, reason: 'within-tolerance' },
  ],
  [
    'precision is 0.1 %, so 70.1 % exceeds a 70 % target without tolerance',
    up(0.7, 10, fill(10, 0.701), 0),
    { to: 11 },
  ],
  [
    'a low load on many tasks is not truncated to whole percents',
    up(0.7, 33, fill(33, 0.0243)),
    { to: 2 },
  ],
  [
    '28.999 % from floating-point error counts as 29 %',
    up(0.29, 10, fill(10, 0.29), 0),
    { to: 10 },
  ],
  // ---- tolerance
  [
    'exactly 110 % is within the tolerance',
    up(0.7, 10, fill(10, 0.77)),
    { to: 10, reason: 'within-tolerance' },
  ],
  [
    'one percent above the tolerance scales up',
    up(0.7, 10, fill(10, 0.78)),
    { to: 12, reason: 'above-target' },
  ],
  [
    'exactly 90 % is within the tolerance',
    up(0.7, 10, fill(10, 0.63)),
    { to: 10, reason: 'within-tolerance' },
  ],
  [
    'one percent below the tolerance scales down',
    up(0.7, 10, fill(10, 0.62)),
    { to: 9, reason: 'below-target' },
  ],
  ['128 % is within a tolerance of 30 %', up(0.7, 10, fill(10, 0.9), 0.3), { to: 10 }],
  ['71 % is within a tolerance of 30 %', up(0.7, 10, fill(10, 0.5), 0.3), { to: 10 }],
  ['zero tolerance scales up at 102 %', up(1, 50, fill(50, 1.02), 0), { to: 51 }],
  [
    'the scale-up tolerance does not affect a scale-down',
    {
      spec: { metrics: [cpu(0.7)], toleranceUp: 0.5, toleranceDown: 0 },
      replicas: 10,
      tasks: fill(10, 0.65),
    },
    { to: 10, reason: 'as-needed' },
  ],
  [
    'the scale-down tolerance does not affect a scale-up',
    {
      spec: { metrics: [cpu(0.5)], toleranceUp: 0, toleranceDown: 0.5 },
      replicas: 10,
      tasks: fill(10, 0.54),
    },
    { to: 11 },
  ],
  [
    'a wide scale-down tolerance keeps the count at half the load',
    {
      spec: { metrics: [cpu(0.5)], toleranceUp: 0, toleranceDown: 0.5 },
      replicas: 10,
      tasks: fill(10, 0.25),
    },
    { to: 10, reason: 'within-tolerance' },
  ],
  // ---- tasks that are not ready
  ['a starting task counts as idle for a scale-up', up(0.3, 3, ['starting', 0.5, 0.7]), { to: 4 }],
  [
    'a warming-up task counts as idle for a scale-up even with samples',
    up(0.3, 3, [{ young: 0.3 }, 0.5, 0.7]),
    { to: 4 },
  ],
  [
    'the count stays when two starting tasks reverse the direction',
    up(0.3, 3, [0.4, 'starting', 'starting']),
    { to: 3, reason: 'not-ready' },
  ],
  [
    'the count stays when two warming-up tasks reverse the direction',
    up(0.3, 3, [0.4, { young: 0.5 }, { young: 0.7 }]),
    { to: 3, reason: 'not-ready' },
  ],
  [
    'tasks that are not ready are ignored for a scale-down',
    up(0.5, 5, [0.1, 0.3, 0.5, 'starting', 'starting']),
    { to: 2 },
  ],
  [
    'warming-up tasks are ignored for a scale-down',
    up(0.5, 5, [0.1, 0.3, 0.5, { young: 0.2 }, { young: 0.2 }]),
    { to: 2 },
  ],
  ['a busy warming-up task alone causes no scale-up', up(0.5, 2, [{ young: 5 }, 0.5]), { to: 2 }],
  [
    'only warming-up tasks means no samples',
    up(0.5, 2, [{ young: 5 }, { young: 5 }]),
    { to: 2, reason: 'no-samples' },
  ],
  [
    'only starting tasks means no samples',
    up(0.5, 2, ['starting', 'starting']),
    { to: 2, reason: 'no-samples' },
  ],
  [
    'an unplaced task counts as idle for a scale-up',
    { ...up(0.3, 3, ['unplaced', 0.5, 0.7]) },
    { to: 4, reason: 'unplaced', held: true },
  ],
  [
    'a starting task within the tolerance changes nothing',
    up(0.7, 3, [0.7, 0.7, 'starting']),
    { to: 3, reason: 'within-tolerance' },
  ],
  [
    'the count stays when assumed values bring the load within the tolerance',
    up(0.5, 3, [0.8, 0.8, 'starting']),
    { to: 3, reason: 'not-ready' },
  ],
  [
    'the observed task count is used when it exceeds the replica count',
    up(0.5, 2, [1, 1, 1]),
    { to: 6 },
  ],
  [
    'the observed task count is used when it is below the replica count',
    up(0.5, 5, [1]),
    { to: 2, reason: 'below-target' },
  ],
  [
    'a scale-down never raises the count, even with more tasks than replicas',
    up(1, 2, [0.5, 0.5, 0.5, 'missing', 'missing']),
    { to: 2, reason: 'not-ready' },
  ],
  [
    'a scale-up never lowers the count, even with fewer tasks than replicas',
    up(0.5, 10, [2, 'starting']),
    { to: 10, reason: 'not-ready' },
  ],
  // ---- missing samples
  [
    'tasks without samples count as fully loaded for a scale-down',
    up(1, 4, [0.4, 0.095, 'missing', 'missing']),
    { to: 3 },
  ],
  ['tasks without samples change nothing at the target', up(1, 2, [1, 'missing']), { to: 2 }],
  [
    'a task without samples counts as idle for a scale-up, so 190 % averages to 95 %',
    up(1, 2, [1.9, 'missing']),
    { to: 2, reason: 'not-ready' },
  ],
  [
    'a task without samples counts as 100 % for a scale-down, so 60 % keeps both tasks',
    up(1, 2, [0.6, 'missing']),
    { to: 2 },
  ],
  [
    'a task without samples reverses a scale-down despite a starting task',
    up(0.5, 3, ['starting', 0.45, 'missing'], 0),
    { to: 3, reason: 'not-ready' },
  ],
  [
    'a task without samples and a starting task both count as idle for a scale-up',
    up(0.5, 3, ['starting', 2, 'missing']),
    { to: 4 },
  ],
  [
    'a task without samples reduces a scale-down',
    up(0.5, 4, ['starting', 0.1, 0.1, 'missing']),
    { to: 3 },
  ],
  [
    'with a target above 100 %, tasks without samples count as at the target',
    up(2, 4, [0.5, 0.5, 'missing', 'missing']),
    { to: 3 },
  ],
  ['no task has samples', up(0.5, 3, fill(3, 'missing')), { to: 3, reason: 'no-samples' }],
  ['no tasks means no samples', up(0.5, 3, []), { to: 3, reason: 'no-samples' }],
  [
    'one task with samples out of ten causes no scale-up',
    up(0.5, 10, [4, ...fill(9, 'missing')]),
    { to: 10, reason: 'not-ready' },
  ],
  ['a negative sample is ignored', up(0.5, 2, [-1, -1]), { to: 2, reason: 'no-samples' }],
  [
    'an infinite sample is ignored',
    up(0.5, 2, [Infinity, 0.5]),
    { to: 2, reason: 'within-tolerance' },
  ],
  [
    'a NaN sample is ignored',
    up(0.5, 2, [Number.NaN, Number.NaN]),
    { to: 2, reason: 'no-samples' },
  ],
  // ---- averages per task
  ['a mean of 20 with a target of 15 per task', by(15, 3, [20, 10, 30]), { to: 4 }],
  ['a mean of 12 with a target of 20 per task', by(20, 5, fill(5, 12)), { to: 3 }],
  [
    'a mean of 20.333 with a target of 20 per task keeps the count',
    by(20, 3, [20, 20, 21]),
    { to: 3, reason: 'within-tolerance' },
  ],
  [
    'a task without samples counts as at the target for a scale-down',
    by(100, 4, [20, 20, 'missing', 'missing']),
    { to: 3 },
  ],
  ['a task without samples counts as idle for a scale-up', by(100, 2, [300, 'missing']), { to: 3 }],
  [
    'a starting task also counts as idle for a scale-up by requests',
    by(100, 3, [200, 200, 'starting']),
    { to: 4 },
  ],
  [
    'request metrics have no warm-up period',
    by(100, 2, [{ young: 200 }, { young: 200 }]),
    { to: 4 },
  ],
  ['zero requests scale to the minimum', by(100, 5, fill(5, 0)), { to: 1 }],
  [
    'CPU in cores needs no reservation',
    {
      spec: { metrics: [{ name: '', kind: { $case: 'cpu', value: { average: 0.5 } } }] },
      replicas: 2,
      tasks: [1, 1],
      input: { request: { cores: undefined, memoryBytes: undefined } },
    },
    { to: 4 },
  ],
  [
    'memory in bytes',
    {
      spec: { metrics: [{ name: '', kind: { $case: 'memory', value: { average: 1000 } } }] },
      replicas: 2,
      tasks: [1500, 1500],
    },
    { to: 3 },
  ],
  [
    'memory as a percentage',
    {
      spec: { metrics: [{ name: '', kind: { $case: 'memory', value: { utilization: 0.5 } } }] },
      replicas: 2,
      tasks: [2 ** 30, 2 ** 30],
    },
    { to: 4 },
  ],
  [
    'pids',
    {
      spec: { metrics: [{ name: '', kind: { $case: 'pids', value: { perReplica: 10 } } }] },
      replicas: 1,
      tasks: [25],
    },
    { to: 3 },
  ],
  [
    'network',
    {
      spec: { metrics: [{ name: '', kind: { $case: 'network', value: { perReplica: 1e6 } } }] },
      replicas: 1,
      tasks: [3.5e6],
    },
    { to: 4 },
  ],
  [
    'connections',
    {
      spec: { metrics: [{ name: '', kind: { $case: 'connections', value: { perReplica: 100 } } }] },
      replicas: 1,
      tasks: [150],
    },
    { to: 2 },
  ],
  // ---- external metrics
  ['a value of 8,600 with a target of 2,150 per task', out(2150, 3, 8600), { to: 4 }],
  ['a value of 8,600 with a target of 3,000 per task', out(3000, 5, 8600), { to: 3 }],
  [
    'a value of 8,600 with a target of 2,867 per task keeps 3 tasks',
    out(2867, 3, 8600),
    {
      to: 3,
      reason: 'within-tolerance',
      says: /at 8600 of 8601 \(2867 per replica\), within 10 %/,
    },
  ],
  ['42 jobs with a target of 5 per task', out(5, 1, 42), { to: 9, reason: 'above-target' }],
  ['an empty queue scales to the minimum', out(5, 9, 0), { to: 1, reason: 'below-target' }],
  ['a value 10 % above the total target keeps the count', out(10, 10, 110), { to: 10 }],
  ['a value just above the tolerance scales up', out(10, 10, 111), { to: 12 }],
  [
    'tasks that are not ready do not affect an external value',
    { ...out(5, 2, 30), tasks: ['starting', 'starting'] },
    { to: 6 },
  ],
  [
    'a huge value is capped at the maximum',
    out(1, 2, 2 ** 53),
    { to: 100, reason: 'above-target' },
  ],
  [
    'a value that has not been read yet keeps the count',
    {
      ...out(5, 2, 0),
      metrics: [{ kind: 'value', value: { stable: undefined, fast: undefined } }],
    },
    { to: 2, reason: 'no-samples' },
  ],
  // ---- several metrics
  ['the largest proposal wins', both(3, fill(3, 1), 5), { to: 5 }],
  ['the largest proposal wins in reverse order', both(3, fill(3, 0.1), 25), { to: 5 }],
  [
    'a steady metric blocks a scale-down by another metric',
    both(3, fill(3, 0.1), 15),
    { to: 3, reason: 'within-tolerance' },
  ],
  [
    'the larger proposal wins when both metrics are below target',
    both(10, fill(10, 0.1), 20),
    { to: 4 },
  ],
  [
    'two metrics of the same kind with different names',
    { spec: { metrics: [cpu(0.7, 'a'), cpu(0.35, 'b')] }, replicas: 2, tasks: [0.7, 0.7] },
    { to: 4, says: /^b at 70 %/ },
  ],
  // ---- failing metrics
  [
    'a failing metric does not block a scale-up',
    both(3, fill(3, 1.4), broken()),
    { to: 6, reason: 'above-target' },
  ],
  [
    'a failing metric blocks a scale-down',
    both(3, fill(3, 0.1), broken()),
    { to: 3, reason: 'metric-failed', says: /refused/ },
  ],
  [
    'a failing metric and a steady metric are steady',
    both(3, fill(3, 0.7), broken()),
    { to: 3, reason: 'within-tolerance' },
  ],
  [
    'the count stays when all metrics fail',
    { ...out(5, 4, 0), metrics: [broken()] },
    { to: 4, reason: 'metric-failed' },
  ],
  [
    'a metric without samples does not block a scale-up',
    both(3, fill(3, 'missing'), 40),
    { to: 8 },
  ],
  [
    'a metric without samples blocks a scale-down',
    both(3, fill(3, 'missing'), 5),
    { to: 3, reason: 'no-samples' },
  ],
  [
    'utilization cannot be computed without a reservation',
    { ...up(0.7, 3, fill(3, 5)), input: { request: { cores: undefined, memoryBytes: undefined } } },
    { to: 3, reason: 'metric-failed', says: /no CPU reservation/ },
  ],
  [
    'a reading of the wrong kind fails the metric',
    { ...up(0.7, 3, fill(3, 5)), metrics: [7] },
    { to: 3, reason: 'metric-failed' },
  ],
  ['a target of zero fails the metric', by(0, 3, fill(3, 5)), { to: 3, reason: 'metric-failed' }],
  [
    'a metric without a kind fails',
    { spec: { metrics: [{ name: 'x', kind: undefined }] }, replicas: 2, tasks: [1, 1] },
    { to: 2, reason: 'metric-failed' },
  ],
  // ---- fallback
  [
    'a fallback waits for its failure threshold',
    { ...fallback(3, 2, 10) },
    { to: 3, reason: 'metric-failed' },
  ],
  ['a fallback raises the count', { ...fallback(3, 3, 10) }, { to: 10, reason: 'fallback' }],
  ['a fallback never lowers the count', { ...fallback(12, 9, 10) }, { to: 12, reason: 'fallback' }],
  [
    'a fallback stays within the limits',
    { ...fallback(3, 9, 1000) },
    { to: 100, reason: 'fallback' },
  ],
  [
    'another metric can propose more than the fallback',
    {
      spec: { metrics: [cpu(0.5), list(5)], onError: { after: 1, replicas: 4 } },
      replicas: 3,
      tasks: fill(3, 1),
      metrics: [undefined, broken()],
    },
    { to: 6, reason: 'above-target' },
  ],
];

for (const [title, question, answer] of ROWS) {
  test(`target ratio: ${title}`, (t) => {
    const { record, replicas } = ask(question);
    t.is(record.to, answer.to, record.message);
    if (answer.reason !== undefined) t.is(record.reason, answer.reason, record.message);
    if (answer.says !== undefined) t.regex(record.message, answer.says);
    t.is(record.held, answer.held ?? false);
    t.is(replicas, answer.held ? question.replicas : answer.to);
  });
}

test('the message includes the numbers behind the decision', (t) => {
  const { record } = ask(up(0.7, 3, fill(3, 0.93)));
  t.is(record.message, 'cpu at 93 % of a target of 70 % over 3 tasks: 3 -> 4');
});

test('a steady service reports its distance from the target', (t) => {
  const { record } = ask(up(0.7, 3, fill(3, 0.68)));
  t.is(record.message, 'steady: cpu at 68 % of 70 %, within 10 %');
});

test('a record includes the reading of each metric', (t) => {
  const { record } = ask({ ...both(4, [1, 0.5, 'missing', 'starting'], broken()) });
  t.like(record.metrics[0], {
    name: 'cpu',
    value: 0.75,
    target: 0.7,
    counted: 2,
    missing: 1,
    notReady: 1,
    error: '',
  });
  t.like(record.metrics[1], {
    name: 'redis-list jobs',
    value: undefined,
    error: 'connection refused',
  });
});

test('the base spec of the table cases disables the fast window', (t) => {
  t.true(plain().fast?.disabled);
});

function fill<const T>(count: number, value: T): T[] {
  return Array.from({ length: count }, () => value);
}

test('a clock that steps back does not make a task count as newly started', (t) => {
  const task = { id: 'task0', phase: 'ready', readySinceMs: NOW + 60_000 } as const;
  const row = up(0.5, 1, [1]);
  const { replicas, record } = ask({ ...row, input: { tasks: [task] } });
  t.is(replicas, 2, record.message);
});

function up(target: number, replicas: number, tasks: Ask['tasks'], tolerance = 0.1): Ask {
  const spec = { metrics: [cpu(target)], toleranceUp: tolerance, toleranceDown: tolerance };
  return { spec, replicas, tasks: tasks ?? [] };
}

function by(perReplica: number, replicas: number, tasks: Ask['tasks']): Ask {
  return { spec: { metrics: [requests(perReplica)] }, replicas, tasks: tasks ?? [] };
}

function out(perReplica: number, replicas: number, total: number): Ask {
  return { spec: { metrics: [list(perReplica)] }, replicas, metrics: [total] };
}

function both(
  replicas: number,
  tasks: Ask['tasks'],
  value: number | ReturnType<typeof broken>,
): Ask {
  return {
    spec: { metrics: [cpu(0.7), list(5)] },
    replicas,
    tasks: tasks ?? [],
    metrics: [undefined, value],
  };
}

function fallback(replicas: number, failures: number, to: number): Ask {
  const spec = { metrics: [list(5)], onError: { after: 3, replicas: to } };
  return { spec, replicas, metrics: [broken(failures)] };
}

test('zero load recommends 0 tasks, not -0', (t) => {
  t.is(ask({ replicas: 2, tasks: [0, 0] }).record.proposed, 0);
  t.is(ask({ spec: { metrics: [list(5)] }, replicas: 2, metrics: [0] }).record.proposed, 0);
});

import test from 'ava';
import type { AutoscaleSpec, ScalingPolicy } from '../../../shared/gen/shoal/v1/autoscale.ts';
import {
  type Answer,
  type Ask,
  ask,
  cpu,
  event,
  list,
  NOW,
  rec,
  S,
  shareIn,
  tasksIn,
} from './support/decisions.ts';

/**
 * Settings for the tests of HPA v2 behaviors (stabilization windows, rate policies and limits) and Knative's panic
 * window. The metric is a list with a target of one entry per task, so it proposes exactly `asked` replicas.
 */
type Behavior = Readonly<{
  up?: readonly ScalingPolicy[];
  down?: readonly ScalingPolicy[];
  select?: string;
  upWindow?: number;
  downWindow?: number;
  min?: number;
  max?: number;
}>;

const UP4 = [tasksIn(4, 60)];
const DOUBLE = [shareIn(1, 60)];
const BOTH = [tasksIn(4, 60), shareIn(1, 60)];

const ROWS: readonly [string, Ask, Answer][] = [
  // ---- limits
  [
    'a count above the maximum drops to it immediately, without a reading',
    { ...go(12, 12, { max: 10 }), metrics: [failing()] },
    { to: 10, reason: 'above-max' },
  ],
  [
    'a count below the minimum rises to it immediately, without a reading',
    { ...go(2, 2, { min: 5 }), metrics: [failing()] },
    { to: 5, reason: 'below-min' },
  ],
  [
    'rate limits do not apply above the maximum',
    go(50, 50, { max: 10, down: [tasksIn(1, 60)] }),
    { to: 10, reason: 'above-max' },
  ],
  [
    'rate limits do not apply below the minimum',
    go(1, 1, { min: 50, up: [tasksIn(1, 60)] }),
    { to: 50, reason: 'below-min' },
  ],
  [
    'a scale-up stops at the maximum',
    go(5, 50, { max: 20 }),
    { to: 20, reason: 'above-target', says: /calls for 50, the maximum is 20/ },
  ],
  [
    'a scale-down stops at the minimum',
    go(20, 1, { min: 3 }),
    { to: 3, reason: 'below-target', says: /calls for 1, the minimum is 3/ },
  ],
  [
    'the count stays at the maximum when more is proposed',
    go(20, 50, { max: 20 }),
    { to: 20, reason: 'at-max' },
  ],
  [
    'the count stays at the minimum when less is proposed',
    go(3, 0, { min: 3 }),
    { to: 3, reason: 'at-min' },
  ],
  [
    'an equal minimum and maximum pin the count',
    go(4, 40, { min: 4, max: 4 }),
    { to: 4, reason: 'at-max' },
  ],
  [
    'an equal minimum and maximum raise a lower count',
    go(2, 40, { min: 4, max: 4 }),
    { to: 4, reason: 'below-min' },
  ],
  [
    'a maximum below the minimum is treated as the minimum',
    go(4, 40, { min: 6, max: 4 }),
    { to: 6, reason: 'below-min' },
  ],
  // ---- scale-up rates
  [
    'scale-up is limited to 4 per period',
    go(10, 100, { up: UP4 }),
    { to: 14, says: /the rate of change is limited/ },
  ],
  [
    'scale-up is limited to 4 per period, with 3 already used',
    go(13, 100, { up: UP4 }, { events: [event(30, 3)] }),
    { to: 14 },
  ],
  [
    'scale-up is limited to 4 per period, with all 4 already used',
    go(14, 100, { up: UP4 }, { events: [event(30, 4)] }),
    { to: 14, reason: 'rate-limited' },
  ],
  [
    'a change older than the period is ignored',
    go(14, 100, { up: UP4 }, { events: [event(60, 4)] }),
    { to: 18 },
  ],
  [
    'a change just inside the period counts',
    go(14, 100, { up: UP4 }, { events: [event(59, 4)] }),
    { to: 14 },
  ],
  [
    'an already exceeded scale-up limit does not cause a scale-down',
    go(20, 100, { up: UP4 }, { events: [event(30, 10)] }),
    { to: 20, reason: 'rate-limited' },
  ],
  [
    'tasks removed in the period can be added back',
    go(10, 100, { up: UP4 }, { events: [event(30, -5)] }),
    { to: 19 },
  ],
  [
    'increases and decreases in the period are netted',
    go(10, 100, { up: UP4 }, { events: [event(40, 3), event(30, -5)] }),
    { to: 16 },
  ],
  ['a 100 % policy doubles the count per period', go(10, 100, { up: DOUBLE }), { to: 20 }],
  [
    'a percentage applies to the count at the start of the period',
    go(15, 100, { up: DOUBLE }, { events: [event(30, 5)] }),
    { to: 20 },
  ],
  ['a 50 % increase of 3 is rounded up', go(3, 100, { up: [shareIn(0.5, 60)] }), { to: 5 }],
  ['a 10 % increase of 10 gives 11', go(10, 100, { up: [shareIn(0.1, 60)] }), { to: 11 }],
  ['a 1 % increase of 10 still adds a task', go(10, 100, { up: [shareIn(0.01, 60)] }), { to: 11 }],
  [
    'a 900 % policy allows ten times the count',
    go(10, 1000, { up: [shareIn(9, 60)], max: 1000 }),
    { to: 100 },
  ],
  ['the larger increase of two policies wins', go(10, 100, { up: BOTH }), { to: 20 }],
  ['the larger increase of two policies wins at a low count', go(2, 100, { up: BOTH }), { to: 6 }],
  ['select min takes the smaller increase', go(10, 100, { up: BOTH, select: 'min' }), { to: 14 }],
  [
    'select min takes the smaller increase at a low count',
    go(2, 100, { up: BOTH, select: 'min' }),
    { to: 4 },
  ],
  [
    'each policy has its own period',
    go(14, 100, { up: [tasksIn(4, 15), tasksIn(6, 60)] }, { events: [event(30, 4)] }),
    { to: 18 },
  ],
  [
    'each policy has its own period with select min',
    go(
      14,
      100,
      { up: [tasksIn(4, 15), tasksIn(6, 60)], select: 'min' },
      { events: [event(30, 4)] },
    ),
    { to: 16 },
  ],
  [
    'disabled scale-up never raises the count',
    go(10, 100, { up: BOTH, select: 'disabled' }),
    { to: 10, reason: 'rate-limited', says: /disabled/ },
  ],
  [
    'the lower of the rate limit and the maximum applies',
    go(10, 100, { up: BOTH, max: 17 }),
    { to: 17 },
  ],
  ['a small increase is not limited', go(10, 12, { up: UP4 }), { to: 12, says: /10 -> 12$/ }],
  [
    'a 0 % policy allows no change',
    go(10, 100, { up: [shareIn(0, 60)] }),
    { to: 10, reason: 'rate-limited' },
  ],
  // ---- scale-down rates
  ['scale-down is limited to 4 per period', go(20, 1, { down: UP4 }), { to: 16 }],
  [
    'scale-down is limited to 4 per period, with 3 already used',
    go(17, 1, { down: UP4 }, { events: [event(30, -3)] }),
    { to: 16 },
  ],
  [
    'scale-down is limited to 4 per period, with all 4 already used',
    go(16, 1, { down: UP4 }, { events: [event(30, -4)] }),
    { to: 16, reason: 'rate-limited' },
  ],
  [
    'a decrease older than the period is ignored',
    go(16, 1, { down: UP4 }, { events: [event(61, -4)] }),
    { to: 12 },
  ],
  [
    'tasks added in the period can be removed again',
    go(20, 1, { down: UP4 }, { events: [event(30, 5)] }),
    { to: 11 },
  ],
  [
    'a 50 % policy halves the count per period',
    go(20, 1, { down: [shareIn(0.5, 60)] }),
    { to: 10 },
  ],
  ['a 50 % decrease of 5 leaves 2', go(5, 1, { down: [shareIn(0.5, 60)] }), { to: 2 }],
  ['a 90 % decrease of 10 leaves 1', go(10, 0, { down: [shareIn(0.9, 60)], min: 1 }), { to: 1 }],
  ['a 10 % decrease of 10 leaves 9', go(10, 1, { down: [shareIn(0.1, 60)] }), { to: 9 }],
  [
    'a 100 % policy allows any decrease in one period, as in HPA',
    go(50, 1, { down: [shareIn(1, 15)] }),
    { to: 1 },
  ],
  [
    'the larger decrease of two policies wins',
    go(20, 1, { down: [tasksIn(4, 60), shareIn(0.5, 60)] }),
    { to: 10 },
  ],
  [
    'select min takes the smaller decrease',
    go(20, 1, { down: [tasksIn(4, 60), shareIn(0.5, 60)], select: 'min' }),
    { to: 16 },
  ],
  [
    'disabled scale-down never lowers the count',
    go(20, 1, { down: UP4, select: 'disabled' }),
    { to: 20, reason: 'rate-limited' },
  ],
  [
    'the higher of the rate limit and the minimum applies',
    go(20, 1, { down: [shareIn(0.5, 60)], min: 12 }),
    { to: 12 },
  ],
  [
    'an already exceeded scale-down limit does not cause a scale-up',
    go(10, 1, { down: UP4 }, { events: [event(30, -10)] }),
    { to: 10, reason: 'rate-limited' },
  ],
  // ---- stabilization
  ['without a window the proposal applies', go(5, 8, {}), { to: 8 }],
  [
    'a scale-down stops at the highest recommendation in the window',
    go(10, 2, { downWindow: 300 }, { recommendations: [rec(200, 7), rec(1, 3)] }),
    { to: 7, reason: 'below-target' },
  ],
  [
    'a higher recommendation holds a scale-down',
    go(7, 2, { downWindow: 300 }, { recommendations: [rec(200, 9), rec(1, 3)] }),
    { to: 7, reason: 'stabilized-down' },
  ],
  [
    'an equal recommendation holds a scale-down and reports until when',
    go(7, 2, { downWindow: 300 }, { recommendations: [rec(290, 7), rec(1, 3)] }),
    {
      to: 7,
      reason: 'stabilized-down',
      says: /^would scale to 2, held until 14:00:10 because 7 were recommended at 13:55:10:/,
    },
  ],
  [
    'a scale-down to the minimum is held',
    go(7, 0, { downWindow: 300, min: 3 }, { recommendations: [rec(290, 7), rec(1, 3)] }),
    { to: 7, reason: 'stabilized-down', says: /^would scale to 3, held until 14:00:10/ },
  ],
  [
    'no hold is reported at the minimum',
    go(3, 0, { downWindow: 300, min: 3 }, { recommendations: [rec(290, 7), rec(1, 3)] }),
    { to: 3, reason: 'at-min', says: /^at the minimum of 3 tasks: .* calls for 0$/ },
  ],
  [
    'the newest of equal recommendations sets the end of the hold',
    go(7, 2, { downWindow: 300 }, { recommendations: [rec(290, 7), rec(100, 7), rec(1, 3)] }),
    { to: 7, says: /recommended at 13:58:20/ },
  ],
  [
    'a recommendation just outside the window is ignored',
    go(7, 2, { downWindow: 300 }, { recommendations: [rec(300, 9), rec(1, 3)] }),
    { to: 3 },
  ],
  [
    'a recommendation just inside the window counts',
    go(7, 2, { downWindow: 300 }, { recommendations: [rec(299, 9), rec(1, 3)] }),
    { to: 7 },
  ],
  [
    'a scale-down window does not delay a scale-up',
    go(5, 9, { downWindow: 300 }, { recommendations: [rec(100, 2), rec(1, 2)] }),
    { to: 9 },
  ],
  [
    'an earlier higher recommendation causes no scale-up',
    go(5, 5, { downWindow: 300 }, { recommendations: [rec(100, 9), rec(1, 5)] }),
    { to: 5, reason: 'within-tolerance' },
  ],
  [
    'a scale-up stops at the lowest recommendation in the window',
    go(2, 9, { upWindow: 60 }, { recommendations: [rec(50, 4), rec(1, 8)] }),
    { to: 4, reason: 'above-target' },
  ],
  [
    'a lower recommendation holds a scale-up',
    go(5, 9, { upWindow: 60 }, { recommendations: [rec(50, 3), rec(1, 8)] }),
    { to: 5, reason: 'stabilized-up', says: /held until 14:00:10 because 3 were/ },
  ],
  [
    'a lower recommendation outside the window is ignored',
    go(5, 9, { upWindow: 60 }, { recommendations: [rec(60, 3), rec(1, 8)] }),
    { to: 8 },
  ],
  [
    'a scale-up with both windows uses the scale-up window',
    go(
      2,
      9,
      { upWindow: 60, downWindow: 300 },
      { recommendations: [rec(200, 20), rec(50, 4), rec(1, 8)] },
    ),
    { to: 4 },
  ],
  [
    'a scale-down with both windows uses the scale-down window',
    go(
      10,
      2,
      { upWindow: 60, downWindow: 300 },
      { recommendations: [rec(200, 6), rec(50, 4), rec(1, 3)] },
    ),
    { to: 6 },
  ],
  [
    'windows apply before rate limits',
    go(20, 2, { downWindow: 300, down: UP4 }, { recommendations: [rec(200, 8), rec(1, 3)] }),
    { to: 16 },
  ],
  [
    'rate limits apply before the minimum and maximum',
    go(10, 90, { up: DOUBLE, max: 15 }),
    { to: 15 },
  ],
  [
    'the first observation holds the current count',
    go(7, 2, { downWindow: 300 }, { recommendations: [] }),
    { to: 7, reason: 'stabilized-down' },
  ],
  [
    'a gap in the recommendations holds the current count',
    go(7, 2, { downWindow: 300 }, { recommendations: [rec(6, 3)] }),
    { to: 7, reason: 'stabilized-down' },
  ],
  [
    'the first observation does not hold a scale-up',
    go(7, 9, { downWindow: 300 }, { recommendations: [] }),
    { to: 9 },
  ],
  [
    'a clock that stepped back does not extend a hold beyond the window',
    go(7, 2, { downWindow: 300 }, { recommendations: [rec(-5000, 7)] }),
    { to: 7, says: /held until 14:05:00/ },
  ],
];

// ---- the fast window
const FAST: Partial<AutoscaleSpec> = {
  metrics: [cpu(0.5)],
  fast: { disabled: false, windowNs: 2 * S, threshold: 1.5 },
};
const FAST_ROWS: readonly [string, Ask, Answer][] = [
  [
    'the fast window scales up above its threshold',
    { spec: FAST, replicas: 2, tasks: [0.5, 0.5], fast: [1, 1] },
    {
      to: 4,
      reason: 'fast-window',
      says: /^cpu at 100 % of a target of 50 % in the fast window over 2 tasks: 2 -> 4$/,
    },
  ],
  [
    'the fast window scales up at its threshold',
    { spec: FAST, replicas: 2, tasks: [0.5, 0.5], fast: [0.75, 0.75] },
    { to: 3, reason: 'fast-window' },
  ],
  [
    'the fast window has no effect below its threshold',
    { spec: FAST, replicas: 2, tasks: [0.5, 0.5], fast: [0.7, 0.7] },
    { to: 2, reason: 'within-tolerance' },
  ],
  [
    'a disabled fast window has no effect',
    {
      spec: { ...FAST, fast: { disabled: true, threshold: 1.5 } },
      replicas: 2,
      tasks: [0.5, 0.5],
      fast: [5, 5],
    },
    { to: 2 },
  ],
  [
    'an open fast window also scales up below its threshold',
    {
      spec: FAST,
      replicas: 2,
      tasks: [0.5, 0.5],
      fast: [0.7, 0.7],
      memory: { fastSinceMs: NOW - 5000 },
    },
    { to: 3, reason: 'fast-window' },
  ],
  [
    'an open fast window blocks a scale-down',
    {
      spec: FAST,
      replicas: 8,
      tasks: Array(8).fill(0.1),
      memory: { fastSinceMs: NOW - 14_000 },
    },
    { to: 8, reason: 'fast-window-holds', says: /held until 14:00:01/ },
  ],
  [
    'the fast window closes after one stable window',
    {
      spec: FAST,
      replicas: 8,
      tasks: Array(8).fill(0.1),
      memory: { fastSinceMs: NOW - 15_000 },
    },
    { to: 2, reason: 'below-target' },
  ],
  [
    'the larger proposal of the stable and fast windows wins',
    { spec: FAST, replicas: 2, tasks: [2, 2], fast: [1, 1] },
    { to: 8, reason: 'above-target' },
  ],
  [
    'rate limits apply in the fast window',
    {
      spec: { ...FAST, up: { select: 'max', policies: [tasksIn(1, 15)] } },
      replicas: 2,
      tasks: [0.5, 0.5],
      fast: [5, 5],
    },
    { to: 3, reason: 'fast-window' },
  ],
  [
    'the maximum applies in the fast window',
    { spec: { ...FAST, max: 3 }, replicas: 2, tasks: [0.5, 0.5], fast: [5, 5] },
    { to: 3, reason: 'fast-window' },
  ],
  [
    'a count above the maximum drops even while the fast window is open',
    {
      spec: { ...FAST, max: 3 },
      replicas: 8,
      tasks: Array(8).fill(0.5),
      memory: { fastSinceMs: NOW - 1000 },
    },
    { to: 3, reason: 'above-max' },
  ],
  [
    'starting tasks count as idle in the fast window',
    { spec: FAST, replicas: 3, tasks: [0.5, 'starting', 'starting'], fast: [1] },
    { to: 3, reason: 'within-tolerance' },
  ],
  [
    'an external value also opens the fast window',
    {
      spec: { ...FAST, metrics: [list(5)] },
      replicas: 2,
      metrics: [{ kind: 'value', value: { stable: 10, fast: 40 } }],
    },
    { to: 8, reason: 'fast-window' },
  ],
  [
    'a sample in only the stable window is enough',
    {
      spec: { ...FAST, metrics: [list(5)] },
      replicas: 2,
      metrics: [{ kind: 'value', value: { stable: 20, fast: undefined } }],
    },
    { to: 4, reason: 'above-target' },
  ],
];

for (const [title, question, answer] of [...ROWS, ...FAST_ROWS]) {
  test(`scaling behavior: ${title}`, (t) => {
    const { record, replicas } = ask(question);
    t.is(record.to, answer.to, record.message);
    if (answer.reason !== undefined) t.is(record.reason, answer.reason, record.message);
    if (answer.says !== undefined) t.regex(record.message, answer.says);
    t.is(replicas, answer.to);
  });
}

test('a record includes the replica count after each decision step', (t) => {
  const { record } = ask(
    go(
      20,
      2,
      { downWindow: 300, down: UP4, min: 17 },
      { recommendations: [rec(200, 8), rec(1, 3)] },
    ),
  );
  t.like(record, { from: 20, to: 17, proposed: 2, stabilized: 8, limited: 16 });
});

test('the memory stores each change for rate limits, and the recommendation before stabilization', (t) => {
  const { memory } = ask(go(10, 100, { up: UP4, downWindow: 300 }));
  t.deepEqual(memory.events, [{ atMs: NOW, change: 4 }]);
  t.deepEqual(memory.recommendations, [{ atMs: NOW, replicas: 100 }]);
});

test('the memory stores the fast window while it is open', (t) => {
  const open = ask({ spec: FAST, replicas: 2, tasks: [0.5, 0.5], fast: [1, 1] }).memory;
  t.like(open, { fastSinceMs: NOW });
  const closed = ask({
    spec: FAST,
    replicas: 2,
    tasks: [0.5, 0.5],
    memory: { fastSinceMs: NOW - 15_000 },
  }).memory;
  t.like(closed, { fastSinceMs: 0 });
});

function go(replicas: number, asked: number, behavior: Behavior, memory: Ask['memory'] = {}): Ask {
  const { upWindow = 0, downWindow = 0, select = 'max' } = behavior;
  const up = behavior.up ?? [tasksIn(10_000, 1)];
  const down = behavior.down ?? [shareIn(1, 1)];
  return {
    spec: {
      metrics: [list(1)],
      min: behavior.min ?? 1,
      max: behavior.max ?? 100,
      up: { stabilizeNs: upWindow * S, select, policies: [...up] },
      down: { stabilizeNs: downWindow * S, select, policies: [...down] },
    },
    replicas,
    metrics: [asked],
    memory,
  };
}

function failing() {
  return { kind: 'error', error: 'down', failures: 1 } as const;
}

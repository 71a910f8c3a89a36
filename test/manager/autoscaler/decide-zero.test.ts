import test from 'ava';
import { MANUAL_SCALE_HOLD_MS } from '../../../shared/model/autoscale/autoscale.ts';
import {
  type Answer,
  type Ask,
  ask,
  broken,
  cpu,
  list,
  NOW,
  requests,
  S,
} from './support/decisions.ts';

/** Tests scaling to and from zero as in KEDA, and the conditions that hold back a decision. */
const zero = { min: 0, max: 10, metrics: [list(5)], cooldownToZeroNs: 300 * S };
const activeAgo = (seconds: number) => ({ activeAtMs: NOW - seconds * 1000 });
const starting = ['starting', 'starting'] as const;

const ROWS: readonly [string, Ask, Answer][] = [
  // ---- scaling up from zero
  [
    'an empty queue at zero replicas is idle',
    { spec: zero, replicas: 0, metrics: [0] },
    { to: 0, reason: 'idle' },
  ],
  [
    'one message starts one task',
    { spec: zero, replicas: 0, metrics: [1] },
    { to: 1, reason: 'activated' },
  ],
  [
    'many messages start one task first',
    { spec: zero, replicas: 0, metrics: [500] },
    { to: 1, reason: 'activated' },
  ],
  [
    'a message seen only in the fast window starts a task',
    { spec: zero, replicas: 0, metrics: [{ kind: 'value', value: { stable: 0, fast: 1 } }] },
    { to: 1 },
  ],
  [
    'a value at the activation threshold is not active',
    { spec: { ...zero, metrics: [list(5, 10)] }, replicas: 0, metrics: [10] },
    { to: 0, reason: 'idle' },
  ],
  [
    'a value above the activation threshold is active',
    { spec: { ...zero, metrics: [list(5, 10)] }, replicas: 0, metrics: [11] },
    { to: 1, reason: 'activated' },
  ],
  [
    'one active metric of two is enough',
    { spec: { ...zero, metrics: [list(5), list(5, 0, 'mail')] }, replicas: 0, metrics: [0, 3] },
    { to: 1, reason: 'activated', says: /^redis-list mail/ },
  ],
  [
    'a failing metric does not block activation by another metric',
    {
      spec: { ...zero, metrics: [list(5), list(5, 0, 'mail')] },
      replicas: 0,
      metrics: [broken(), 3],
    },
    { to: 1, reason: 'activated' },
  ],
  [
    'a failing metric alone starts no task',
    { spec: zero, replicas: 0, metrics: [broken(9)] },
    { to: 0, reason: 'metric-failed' },
  ],
  [
    'the fallback of a failing metric starts tasks',
    { spec: { ...zero, onError: { after: 3, replicas: 4 } }, replicas: 0, metrics: [broken(3)] },
    { to: 4, reason: 'fallback' },
  ],
  [
    'a fallback waits for its failure threshold',
    { spec: { ...zero, onError: { after: 3, replicas: 4 } }, replicas: 0, metrics: [broken(2)] },
    { to: 0, reason: 'metric-failed' },
  ],
  [
    'a fallback of zero starts no task',
    { spec: { ...zero, onError: { after: 3, replicas: 0 } }, replicas: 0, metrics: [broken(5)] },
    { to: 0, reason: 'metric-failed' },
  ],
  [
    'a held connection wakes the service',
    { spec: { ...zero, metrics: [requests(100)] }, replicas: 0, input: { knocks: 1 } },
    { to: 1, reason: 'woken', says: /^1 connection is waiting: 0 -> 1$/ },
  ],
  [
    'many held connections start one task first',
    { spec: { ...zero, metrics: [requests(100)] }, replicas: 0, input: { knocks: 70 } },
    { to: 1, reason: 'woken' },
  ],
  [
    'a held connection wakes a service that scales only by CPU',
    { spec: { ...zero, metrics: [cpu(0.7)] }, replicas: 0, input: { knocks: 1 } },
    { to: 1, reason: 'woken' },
  ],
  [
    'a request metric is idle without a held connection',
    { spec: { ...zero, metrics: [requests(100)] }, replicas: 0 },
    { to: 0, reason: 'idle' },
  ],
  [
    'a held connection wakes the service during an update',
    { spec: zero, replicas: 0, metrics: [0], input: { knocks: 1, updating: true } },
    { to: 1, reason: 'woken' },
  ],
  [
    'a zero count set by the autoscaler rises to the minimum',
    { spec: { ...zero, min: 2 }, replicas: 0, metrics: [0], input: { setReplicas: 0 } },
    { to: 2, reason: 'below-min' },
  ],
  [
    'a zero count set by an operator stays below the minimum',
    { spec: { ...zero, min: 2 }, replicas: 0, metrics: [50], input: { knocks: 5 } },
    { to: 0, reason: 'disabled-at-zero' },
  ],
  [
    'a zero count set by an operator stays after the autoscaler had set 3',
    { spec: { ...zero, min: 2 }, replicas: 0, metrics: [50], input: { setReplicas: 3 } },
    { to: 0, reason: 'disabled-at-zero' },
  ],
  // ---- scaling down to zero
  [
    'an active metric keeps one task',
    { spec: zero, replicas: 1, metrics: [1], memory: activeAgo(1) },
    { to: 1 },
  ],
  [
    'one task stays during the cooldown',
    { spec: zero, replicas: 1, metrics: [0], memory: activeAgo(299) },
    { to: 1, reason: 'cooling-down', says: /until 14:00:01/ },
  ],
  [
    'the service scales to zero after the cooldown',
    { spec: zero, replicas: 1, metrics: [0], memory: activeAgo(300) },
    { to: 0, reason: 'to-zero', says: /^no load since 13:55:00: 1 -> 0$/ },
  ],
  [
    'several tasks scale to zero after the cooldown',
    { spec: zero, replicas: 4, metrics: [0], memory: activeAgo(300) },
    { to: 0, reason: 'to-zero' },
  ],
  [
    'several tasks scale to one during the cooldown',
    { spec: zero, replicas: 4, metrics: [0], memory: activeAgo(100) },
    { to: 1, reason: 'below-target' },
  ],
  [
    'a value at the activation threshold counts as idle',
    {
      spec: { ...zero, metrics: [list(5, 10)] },
      replicas: 1,
      metrics: [10],
      memory: activeAgo(400),
    },
    { to: 0, reason: 'to-zero' },
  ],
  [
    'one active metric of two keeps a task',
    {
      spec: { ...zero, metrics: [list(5), list(5, 0, 'mail')] },
      replicas: 1,
      metrics: [0, 1],
      memory: activeAgo(400),
    },
    { to: 1 },
  ],
  [
    'a failing metric keeps a task',
    {
      spec: { ...zero, metrics: [list(5), list(5, 0, 'mail')] },
      replicas: 1,
      metrics: [0, broken()],
      memory: activeAgo(400),
    },
    { to: 1, reason: 'metric-failed' },
  ],
  [
    'a held connection counts as load',
    { spec: zero, replicas: 1, metrics: [0], memory: activeAgo(400), input: { knocks: 1 } },
    { to: 1, reason: 'cooling-down' },
  ],
  [
    'the service scales to zero after a cooldown without requests',
    {
      spec: { ...zero, metrics: [requests(100)] },
      replicas: 1,
      tasks: [0],
      memory: activeAgo(300),
    },
    { to: 0, reason: 'to-zero' },
  ],
  [
    'one request keeps a task',
    {
      spec: { ...zero, metrics: [requests(100)] },
      replicas: 1,
      tasks: [0.1],
      memory: activeAgo(400),
    },
    { to: 1 },
  ],
  [
    'missing request samples keep a task',
    {
      spec: { ...zero, metrics: [requests(100)] },
      replicas: 1,
      tasks: ['missing'],
      memory: activeAgo(400),
    },
    { to: 1, reason: 'no-samples' },
  ],
  [
    'missing request samples of one task keep a task, even if another task is idle',
    {
      spec: { ...zero, metrics: [requests(100)] },
      replicas: 2,
      tasks: [0, 'missing'],
      memory: activeAgo(400),
    },
    { to: 1, reason: 'below-target' },
  ],
  [
    'a task that never becomes ready is removed when no connections are held',
    {
      spec: { ...zero, metrics: [requests(100)] },
      replicas: 1,
      tasks: ['starting'],
      memory: activeAgo(300),
    },
    { to: 0, reason: 'to-zero' },
  ],
  [
    'a slow-starting task is not removed before waiting clients can retry',
    {
      spec: { ...zero, metrics: [requests(100)], cooldownToZeroNs: 3 * S },
      replicas: 1,
      tasks: ['unplaced'],
      memory: activeAgo(100),
    },
    { to: 1, reason: 'no-samples', says: /requests .*\(1 task waiting for capacity\)/ },
  ],
  [
    'a task that never becomes ready is kept while connections are held',
    {
      spec: { ...zero, metrics: [requests(100)] },
      replicas: 1,
      tasks: ['starting'],
      memory: activeAgo(300),
      input: { knocks: 1 },
    },
    { to: 1, reason: 'no-samples', says: /requests .*\(1 task not ready yet\)/ },
  ],
  [
    'a task that is not ready does not make the service idle by CPU alone',
    {
      spec: { ...zero, metrics: [cpu(0.7), list(5)] },
      replicas: 1,
      tasks: ['starting'],
      metrics: [undefined, 1],
      memory: activeAgo(300),
    },
    { to: 1 },
  ],
  [
    'CPU alone never scales a service to zero',
    { spec: { ...zero, metrics: [cpu(0.7)] }, replicas: 1, tasks: [0], memory: activeAgo(4000) },
    { to: 1, reason: 'cooling-down' },
  ],
  [
    'CPU load does not prevent scaling to zero when the queue is idle',
    {
      spec: { ...zero, metrics: [cpu(0.7), list(5)] },
      replicas: 1,
      tasks: [0.7],
      metrics: [undefined, 0],
      memory: activeAgo(300),
    },
    { to: 0, reason: 'to-zero' },
  ],
  [
    'a minimum of one never scales to zero',
    { spec: { ...zero, min: 1 }, replicas: 1, metrics: [0], memory: activeAgo(9999) },
    { to: 1, reason: 'at-min' },
  ],
  [
    'the first observation starts the cooldown',
    { spec: zero, replicas: 1, metrics: [0], memory: { recommendations: [], activeAtMs: 0 } },
    { to: 1, reason: 'cooling-down', says: /until 14:05:00/ },
  ],
  // ---- holds
  [
    'an update holds a decrease',
    { spec: { metrics: [list(5)] }, replicas: 8, metrics: [10], input: { updating: true } },
    { to: 2, reason: 'updating', held: true, says: /8 -> 2/ },
  ],
  [
    'an update does not hold an increase',
    { spec: { metrics: [list(5)] }, replicas: 2, metrics: [40], input: { updating: true } },
    { to: 8, reason: 'above-target' },
  ],
  [
    'an update holds scaling to zero',
    { spec: zero, replicas: 1, metrics: [0], memory: activeAgo(400), input: { updating: true } },
    { to: 0, reason: 'updating', held: true },
  ],
  [
    'an update holds a count above the maximum',
    { spec: { max: 4, metrics: [list(5)] }, replicas: 8, metrics: [40], input: { updating: true } },
    { to: 4, reason: 'updating', held: true },
  ],
  [
    'an update is not reported as the reason when no change is proposed',
    { spec: { metrics: [list(5)] }, replicas: 2, metrics: [10], input: { updating: true } },
    { to: 2, reason: 'within-tolerance' },
  ],
  [
    'an unplaced task holds an increase',
    { spec: { metrics: [list(5)] }, replicas: 2, metrics: [40], tasks: [1, 'unplaced'] },
    { to: 8, reason: 'unplaced', held: true, says: /1 task is waiting for capacity/ },
  ],
  [
    'an unplaced task does not hold a decrease',
    { spec: { metrics: [list(5)] }, replicas: 4, metrics: [10], tasks: [1, 1, 1, 'unplaced'] },
    { to: 2, reason: 'below-target' },
  ],
  [
    'an unplaced task does not hold an increase to the minimum',
    { spec: { min: 4, metrics: [list(5)] }, replicas: 2, metrics: [10], tasks: [1, 'unplaced'] },
    { to: 4, reason: 'below-min' },
  ],
  [
    'a starting task does not hold an increase',
    { spec: { metrics: [list(5)] }, replicas: 2, metrics: [40], tasks: starting },
    { to: 8, reason: 'above-target' },
  ],
  [
    'a manual count is held',
    { spec: { metrics: [list(5)] }, replicas: 8, metrics: [10], input: { setReplicas: 3 } },
    {
      to: 2,
      reason: 'scaled-by-hand',
      held: true,
      says: /^manually scaled from 3 to 8 at 14:00:00, held until 14:10:00; otherwise .*8 -> 2/,
    },
  ],
  [
    'a manual count that matches the load is reported',
    { spec: { metrics: [list(5)] }, replicas: 8, metrics: [40], input: { setReplicas: 3 } },
    { to: 8, reason: 'scaled-by-hand' },
  ],
  [
    'a manual count is held until the hold expires',
    {
      spec: { metrics: [list(5)] },
      replicas: 8,
      metrics: [10],
      input: { setReplicas: 3 },
      memory: { handSinceMs: NOW - MANUAL_SCALE_HOLD_MS + 1, handReplicas: 8 },
    },
    { to: 2, reason: 'scaled-by-hand', held: true },
  ],
  [
    'autoscaling resumes when the manual hold expires',
    {
      spec: { metrics: [list(5)] },
      replicas: 8,
      metrics: [10],
      input: { setReplicas: 3 },
      memory: { handSinceMs: NOW - MANUAL_SCALE_HOLD_MS, handReplicas: 8 },
    },
    { to: 2, reason: 'below-target' },
  ],
  [
    'another manual change restarts the hold',
    {
      spec: { metrics: [list(5)] },
      replicas: 8,
      metrics: [10],
      input: { setReplicas: 3 },
      memory: { handSinceMs: NOW - MANUAL_SCALE_HOLD_MS, handReplicas: 5 },
    },
    { to: 2, reason: 'scaled-by-hand', held: true },
  ],
  [
    'a count that the autoscaler set is not manual',
    { spec: { metrics: [list(5)] }, replicas: 8, metrics: [10], input: { setReplicas: 8 } },
    { to: 2, reason: 'below-target' },
  ],
  [
    'recommend mode reports a change without applying it',
    { spec: { mode: 'recommend', metrics: [list(5)] }, replicas: 8, metrics: [10] },
    { to: 2, reason: 'below-target', held: true, says: /^recommendation only: / },
  ],
  [
    'recommend mode without a change is not marked as held',
    { spec: { mode: 'recommend', metrics: [list(5)] }, replicas: 2, metrics: [10] },
    { to: 2, reason: 'within-tolerance' },
  ],
  [
    'recommend mode leaves a count above the maximum unchanged',
    { spec: { mode: 'recommend', max: 4, metrics: [list(5)] }, replicas: 8, metrics: [10] },
    { to: 4, reason: 'above-max', held: true },
  ],
  [
    'recommend mode ignores manual changes',
    {
      spec: { mode: 'recommend', metrics: [list(5)] },
      replicas: 8,
      metrics: [40],
      input: { setReplicas: 3 },
    },
    { to: 8, reason: 'within-tolerance' },
  ],
  [
    'mode off changes nothing',
    { spec: { mode: 'off', max: 4 }, replicas: 8, tasks: [9] },
    { to: 8, reason: 'off' },
  ],
  [
    'an empty mode is active',
    { spec: { mode: '', metrics: [list(5)] }, replicas: 8, metrics: [10] },
    { to: 2, reason: 'below-target' },
  ],
  // ---- schedules (the current time is Saturday, 14:00 UTC)
  [
    'an active schedule raises the minimum',
    {
      spec: { schedules: [at('0 13 * * *', 2, 5)], metrics: [list(5)] },
      replicas: 2,
      metrics: [10],
    },
    { to: 5, reason: 'below-min', says: /schedule 0 13 \* \* \* until 15:00:00/ },
  ],
  [
    'the message attributes the minimum to its schedule',
    {
      spec: { schedules: [at('0 13 * * *', 2, 5)], metrics: [list(5)] },
      replicas: 5,
      metrics: [0],
    },
    {
      to: 5,
      reason: 'at-min',
      says: /^at the minimum of 5 tasks \(schedule 0 13 \* \* \* until 15:00:00\): /,
    },
  ],
  [
    'the message attributes the maximum to its schedule',
    {
      spec: { schedules: [at('0 13 * * *', 2, 1, 3)], metrics: [list(5)] },
      replicas: 3,
      metrics: [40],
    },
    { to: 3, reason: 'at-max', says: /^at the maximum of 3 tasks \(schedule / },
  ],
  [
    'an expired schedule has no effect',
    {
      spec: { schedules: [at('0 13 * * *', 1, 5)], metrics: [list(5)] },
      replicas: 2,
      metrics: [10],
    },
    { to: 2 },
  ],
  [
    'a schedule lowers the maximum',
    {
      spec: { schedules: [at('0 13 * * *', 2, 1, 3)], metrics: [list(5)] },
      replicas: 9,
      metrics: [45],
    },
    { to: 3, reason: 'above-max' },
  ],
  [
    'a weekday schedule is inactive on Saturday',
    {
      spec: { schedules: [at('0 13 * * mon-fri', 2, 5)], metrics: [list(5)] },
      replicas: 2,
      metrics: [10],
    },
    { to: 2 },
  ],
  [
    'the larger minimum of two schedules wins',
    {
      spec: { schedules: [at('0 13 * * *', 2, 5), at('0 12 * * sat', 4, 7)], metrics: [list(5)] },
      replicas: 2,
      metrics: [10],
    },
    { to: 7 },
  ],
  [
    'a schedule wakes a service that was declared with zero replicas',
    { spec: { ...zero, schedules: [at('0 13 * * *', 2, 3)] }, replicas: 0, metrics: [0] },
    { to: 3, reason: 'below-min' },
  ],
  [
    'a schedule does not wake a service that an operator scaled to zero',
    {
      spec: { ...zero, schedules: [at('0 13 * * *', 2, 3)] },
      replicas: 0,
      metrics: [0],
      input: { setReplicas: 2 },
    },
    { to: 0, reason: 'disabled-at-zero' },
  ],
  [
    'a schedule can allow scaling to zero',
    {
      spec: { ...zero, min: 2, schedules: [at('0 13 * * *', 2, 0)] },
      replicas: 2,
      metrics: [0],
      memory: activeAgo(400),
    },
    { to: 0, reason: 'to-zero' },
  ],
  [
    'a schedule uses its time zone',
    {
      spec: { schedules: [at('0 15 * * *', 1, 5, undefined, 'Europe/Paris')], metrics: [list(5)] },
      replicas: 2,
      metrics: [10],
    },
    { to: 5 },
  ],
];

for (const [title, question, answer] of ROWS) {
  test(`scale to zero, holds and schedules: ${title}`, (t) => {
    const { record, replicas } = ask(question);
    t.is(record.to, answer.to, record.message);
    if (answer.reason !== undefined) t.is(record.reason, answer.reason, record.message);
    if (answer.says !== undefined) t.regex(record.message, answer.says);
    t.is(record.held, answer.held ?? false);
    t.is(replicas, answer.held ? question.replicas : answer.to);
  });
}

test('seconds without samples do not restart the cooldown of a task that never becomes ready', (t) => {
  const spec = { ...zero, metrics: [requests(100)] };
  let row: Ask = { spec, replicas: 1, tasks: ['starting'] };
  let seconds = 0;
  for (let replicas = 1; replicas > 0 && seconds < 1000; seconds++) {
    const decision = ask(row);
    replicas = decision.replicas;
    row = { ...row, memory: decision.memory, nowMs: NOW + (seconds + 1) * 1000 };
  }
  t.is(seconds, 301);
});

test('scaling from or to zero does not count toward rate limits', (t) => {
  t.deepEqual(ask({ spec: zero, replicas: 0, metrics: [9] }).memory.events, []);
  const asleep = ask({ spec: zero, replicas: 1, metrics: [0], memory: activeAgo(300) });
  t.is(asleep.replicas, 0);
  t.deepEqual(asleep.memory.events, []);
});

test('a held decision does not count toward rate limits', (t) => {
  const row: Ask = {
    spec: { metrics: [list(5)] },
    replicas: 2,
    metrics: [40],
    tasks: ['unplaced'],
  };
  t.deepEqual(ask(row).memory.events, []);
});

test('the start time of a manual override is stored, and is cleared when the override ends', (t) => {
  const row: Ask = { spec: { metrics: [list(5)] }, replicas: 8, metrics: [40] };
  const held = ask({ ...row, input: { setReplicas: 3 } }).memory;
  t.like(held, { handSinceMs: NOW, handReplicas: 8 });
  const own = ask({
    ...row,
    input: { setReplicas: 8 },
    memory: { handSinceMs: 5, handReplicas: 8 },
  });
  t.like(own.memory, { handSinceMs: 0, handReplicas: 0 });
});

function at(cron: string, hours: number, min: number, max?: number, timezone = '') {
  return { cron, forNs: hours * 3600 * S, min, max, timezone };
}

import test from 'ava';
import {
  expectedRises,
  MAX_RISES,
  MINUTE_MS,
  RiseLog,
} from '../../../../manager/autoscaler/forecast/rises.ts';
import { SeededRandom } from '../../../sim/random.ts';

const HOUR = 60;
const DAY = 24 * HOUR;
const WEEK = 7 * DAY;

/** Observes one load per minute, and returns the log. */
function observed(minutes: number, load: (minute: number) => number, leadMs = 45_000): RiseLog {
  const log = new RiseLog([], 0);
  for (let minute = 0; minute <= minutes; minute++)
    log.observe(load(minute), leadMs, minute * MINUTE_MS);
  return log;
}

/** Returns the period, minute and load of each rise that is expected after a load of 4 with spikes to 20. */
function expectedAfter(minutes: number, spikes: readonly number[]) {
  const { rises } = observed(minutes, (minute) => (spikes.includes(minute) ? 20 : 4));
  return expectedRises(rises, minutes * MINUTE_MS).map(({ period, atMs, demand }) => [
    period,
    atMs / MINUTE_MS,
    demand,
  ]);
}

for (const [title, now, spikes, expected] of [
  ['a single spike is not expected again', 60, [30], []],
  ['an hourly spike is expected after two hours', 100, [30, 90], [['hour', 150, 20]]],
  [
    'a daily spike is expected after two days',
    2 * DAY,
    [30, DAY + 30],
    [['day', 2 * DAY + 30, 20]],
  ],
  [
    'a weekly spike is expected after two weeks',
    2 * WEEK,
    [30, WEEK + 30],
    [['week', 2 * WEEK + 30, 20]],
  ],
  ['a spike that varies by two minutes is expected early', 100, [30, 92], [['hour', 150, 20]]],
  ['spikes that are not one period apart are not expected', 100, [30, 95], []],
  ['a spike that failed to recur once is not expected', 220, [30, 90, 150], []],
  ['a period is ignored if most of its expectations were wrong', 400, [30, 90, 310, 370], []],
  [
    'a pattern that was mostly right resumes after a break',
    520,
    [30, 90, 150, 210, 450, 510],
    [['hour', 570, 20]],
  ],
] as const) {
  test(title, (t) => {
    t.deepEqual<unknown, unknown>(expectedAfter(now, spikes), expected);
  });
}

test('the lower of the last two peaks is expected', (t) => {
  const { rises } = observed(100, (minute) => ({ 30: 12, 90: 50 })[minute] ?? 4);
  t.like(expectedRises(rises, 100 * MINUTE_MS), [{ demand: 12 }]);
});

test('a climb over several minutes is one rise', (t) => {
  const { rises } = observed(40, (minute) => ({ 30: 8, 31: 14, 32: 20, 33: 20 })[minute] ?? 4);
  t.deepEqual(rises, [{ minute: 30, minutes: 3, demand: 20, growth: 16 }]);
});

test('a gradual climb is a rise only for tasks that start slowly', (t) => {
  const load = (minute: number) => 10 + Math.min(20, Math.max(0, minute - 30));
  t.is(observed(60, load, 2_000).rises.length, 0);
  t.true(observed(60, load, 600_000).rises.length > 0);
});

test('random fluctuation leads to no expectation', (t) => {
  const random = new SeededRandom(1);
  const { rises } = observed(4 * DAY, () => 5 + 5 * random.next() + 5 * random.next());
  t.deepEqual(expectedRises(rises, 4 * DAY * MINUTE_MS), []);
});

test('the log is bounded, and keeps a large weekly rise among small frequent ones', (t) => {
  const load = (minute: number) => (minute % WEEK === 45 ? 100 : minute % 30 === 0 ? 8 : 4);
  const { rises } = observed(2 * WEEK, load);
  t.is(rises.length, MAX_RISES);
  t.true(expectedRises(rises, 2 * WEEK * MINUTE_MS).some(({ demand }) => demand === 100));
});

test('a gap is not a rise, and rises expire or are dropped when the clock steps back', (t) => {
  const log = observed(100, (minute) => (minute % HOUR === 30 ? 20 : 4));
  for (const minute of [200, 201]) log.observe(30, 0, minute * MINUTE_MS);
  t.is(log.rises.length, 2);
  log.observe(4, 0, 60 * MINUTE_MS);
  t.is(log.rises.length, 1);
  log.observe(4, 0, 4 * WEEK * MINUTE_MS);
  t.is(log.rises.length, 0);
});

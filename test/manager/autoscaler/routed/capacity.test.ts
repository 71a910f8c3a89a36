// Four tasks, each of which serves five requests per second, are overloaded at their maximum.
import test from 'ava';
import { check } from '../../../../manager/autoscaler/routed/check.ts';
import { withRecords } from '../../../../manager/autoscaler/routed/report.ts';
import { withStep } from '../../../../manager/autoscaler/routed/step.ts';
import type { RouteWindow, Situation } from '../../../../manager/autoscaler/routed/windows.ts';
import { CapacityState } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { withAutoscaleDefaults } from '../../../../shared/model/autoscale/autoscale.ts';
import { parseSettings } from '../../../../shared/model/autoscale/settings.ts';

const NOW_MS = 1_000_000;
const LENGTHS_MS = { fast: 2_000, short: 5_000, stable: 15_000, long: 60_000 };
const STATE = CapacityState.fromPartial({ ready: 4, changedAtMs: NOW_MS - 30_000 });

function windowOf(lengthMs: number, answered: number): RouteWindow {
  const lost = 1 - answered / 31;
  const counts = { arrivals: 31, rate: 31, answered, timed: (answered * lengthMs) / 1000 };
  const shares = { failed: 0, rejected: 0, abandoned: lost, lost, missed: 0.64 };
  const times = { concurrent: 60, busy: 60, medianMs: 750, latencyMs: 5_000 };
  return { lengthMs, ...counts, ...shares, ...times, isSaturated: true };
}

function situation(answered: Partial<typeof LENGTHS_MS> = {}, waiting = 50): Situation {
  const parsed = parseSettings({ max: '4', latency: '800ms' });
  if (!parsed.ok) throw new Error('invalid settings');
  const of = (name: keyof typeof LENGTHS_MS) => windowOf(LENGTHS_MS[name], answered[name] ?? 19.9);
  const rates = { arrivedPerSecond: 31, answeredPerSecond: 20 };
  const queue = { ...rates, waiting, nodes: 2, windowMs: 1_000, isSaturated: true };
  const windows = { fast: of('fast'), short: of('short'), stable: of('stable'), long: of('long') };
  return {
    ...{ replicas: 4, ready: 4, maxReplicas: 4, nowMs: NOW_MS, updating: false, isFlood: false },
    ...{ isLatency: true, target: 800, slowMs: 800, missBudget: 0.05, warmupMs: 10_000 },
    rules: withAutoscaleDefaults(parsed.spec),
    windows: { ...windows, ...(waiting > 0 && { queue }) },
    current: windows.stable,
  };
}

const sample = (replicas: number, rate: number, windowMs: number) => {
  const responses = Math.round((rate * windowMs) / 1000);
  return { replicas, rate, windowMs, responses, demand: 31, waiting: 50, timed: 0, latencyMs: 0 };
};

test('a short sample of the queue does not raise the peak rate of a task', (t) => {
  const trial = { before: sample(2, 10, 1_000), peakRate: 5 };
  const peakAfter = (windowMs: number) =>
    withStep(STATE, trial, { point: sample(4, 36, windowMs), showsCapacity: true }, situation())
      .trial.peakRate;
  t.is(peakAfter(250), 5);
  t.is(peakAfter(1_000), 9);
});

test('a small burst adds three tasks whether or not their capacity is known', (t) => {
  const point = { ...sample(1, 10, 1_000), demand: 15, waiting: 6 };
  const replicasWith = (showsCapacity: boolean) =>
    withStep(STATE, {}, { point, showsCapacity }, situation()).trial.replicas;
  t.deepEqual([replicasWith(false), replicasWith(true)], [4, 4]);
});

for (const [served, isBottleneck] of [
  [19.9, false],
  [12, true],
] as const) {
  test(`twice the tasks that serve ${served} instead of 10 are ${isBottleneck ? 'a' : 'no'} bottleneck, despite a high peak rate`, (t) => {
    const times = { startedAtMs: NOW_MS - 31_000, readyAtMs: 0 };
    const before = sample(2, 10, 1_000);
    const trial = { ...times, before, replicas: 8, peakRate: 9, isConfirmed: false };
    const { bottleneck } = check(STATE, trial, situation({ short: served, stable: served }));
    t.is(bottleneck !== undefined, isBottleneck);
  });
}

test('the measured capacity omits the idle time before and after an overload', (t) => {
  const atStart = withRecords(STATE, situation({ short: 20, stable: 12 }));
  t.is(atStart.measuredRate, 5);
  t.is(withRecords(atStart, situation({ short: 2, stable: 6 }, 0)).measuredRate, 5);
});

import test from 'ava';
import fc from 'fast-check';
import { evidenceOf } from '../../../../agent/api/recommend/evidence.ts';
import { recommend } from '../../../../agent/api/recommend/recommend.ts';
import { DAY_MS, type UsageProfile } from '../../../../agent/containers/usage/profile.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import '../../../support/properties.ts';
import { usageProfile } from '../../../support/usage.ts';

const NODES = { smallestCores: 4, largestBytes: 8192 * MIB };
const HOUR_MS = 3_600_000;

function advise(profiles: UsageProfile[], resources = {}, labels = {}) {
  const mode = { $case: 'replicated' as const, value: { replicas: 1 } };
  const spec = ServiceSpec.fromPartial({ name: 'web', mode, labels, task: { resources } });
  const limitCores = (spec.task?.resources?.limits?.nanoCpus ?? 0) / 1e9;
  return recommend(spec, evidenceOf(profiles, limitCores, []), NODES);
}
const steady = (count: number, sample = {}) =>
  usageProfile(Array.from({ length: count }, () => sample));

test('steady usage gives reservations with a margin and higher limits', (t) => {
  t.deepEqual(advise([steady(10)]), {
    confidence: 'low',
    cpu: { reservation: 0.23, limit: 0.4 },
    memory: { reservation: 116 * MIB, limit: 136 * MIB },
    notes: [],
  });
});

test('the confidence grows with the observed period', (t) => {
  const after = (count: number, durationMs: number) => advise([steady(count, { durationMs })]);
  t.deepEqual(after(2, 60_000), {
    confidence: 'none',
    cpu: undefined,
    memory: undefined,
    notes: [],
  });
  t.deepEqual(
    [after(7, DAY_MS), after(72, HOUR_MS), after(180, HOUR_MS)].map(({ confidence }) => confidence),
    ['low', 'medium', 'high'],
  );
});

test('a rare spike on one node raises the limits but not the reservations', (t) => {
  const spike = steady(1, { cores: 3, memoryBytes: 500 * MIB });
  t.like(advise([steady(100), spike]), {
    cpu: { limit: 4 },
    memory: { limit: 672 * MIB },
  });
  const { cpu, memory } = advise([steady(100), spike]);
  t.true((cpu?.reservation ?? 1) < 0.25 && (memory?.reservation ?? 0) < 128 * MIB);
});

test('recent usage outweighs old usage', (t) => {
  const hours = Array.from({ length: 24 * 16 }, (_, hour) => ({
    durationMs: HOUR_MS,
    cores: hour < 24 * 7 ? 1 : 0.2,
  }));
  t.deepEqual(advise([usageProfile(hours)]).cpu, { reservation: 0.23, limit: 0.4 });
});

test('an OOM kill raises memory even without other data', (t) => {
  const killed = (oomBytes: number) =>
    advise([steady(1, { oomKills: 1, oomBytes, memoryBytes: oomBytes })]);
  t.like(killed(16 * MIB), { confidence: 'low', cpu: undefined, memory: { limit: 116 * MIB } });
  t.like(killed(1024 * MIB), { memory: { limit: 1536 * MIB } });
  t.regex(killed(8192 * MIB).notes.join(), /exceeds the memory of every node/);
});

test('throttling raises the CPU limit, but only if it occurred under the current limit', (t) => {
  const profile = steady(10, { limitCores: 1, periods: 600, throttled: 120 });
  const throttled = advise([profile], { limits: { nanoCpus: 1e9 } });
  t.is(throttled.cpu?.limit, 1.5);
  t.regex(throttled.notes.join(), /throttled the tasks in 20%/);
  t.is(advise([profile], { limits: { nanoCpus: 2e9 } }).cpu?.limit, 0.4);
});

test('the denominator of a utilization target stays the same', (t) => {
  const labels = { 'autoscale.max': '9', 'autoscale.cpu': '70%' };
  for (const resources of [{ reservations: { nanoCpus: 1e9 } }, { limits: { nanoCpus: 1e9 } }]) {
    const { cpu, notes } = advise([steady(10)], resources, labels);
    t.deepEqual(cpu, { reservation: 1, limit: 1 });
    t.regex(notes.join(), /suggests 0\.23\..*shoal service autoscale web --cpu 0\.7$/);
  }
  const absolute = { ...labels, 'autoscale.cpu': '0.7' };
  t.is(advise([steady(10)], { reservations: { nanoCpus: 1e9 } }, absolute).cpu?.reservation, 0.23);
});

test('a recommendation is always valid, and covers the observed peak', (t) => {
  const sample = fc.record({
    cores: fc.integer({ min: 0, max: 16_000 }).map((millis) => millis / 1000),
    memoryBytes: fc.integer({ min: 1, max: 2 ** 36 }),
  });
  fc.assert(
    fc.property(fc.array(sample, { minLength: 3 }), (samples) => {
      const { cpu, memory } = advise([usageProfile(samples)]);
      if (cpu === undefined || memory === undefined) return false;
      return (
        cpu.reservation >= 0.01 &&
        cpu.reservation <= cpu.limit &&
        cpu.limit <= NODES.smallestCores &&
        memory.reservation <= memory.limit &&
        memory.limit % MIB === 0 &&
        samples.every(({ memoryBytes }) => memoryBytes < memory.limit)
      );
    }),
  );
  t.pass();
});

import test from 'ava';
import fc from 'fast-check';
import { Learner } from '../../../../manager/autoscaler/forecast/learner.ts';
import { MAX_RISES } from '../../../../manager/autoscaler/forecast/rises.ts';
import { EMPTY_MEMORY } from '../../../../manager/autoscaler/memory.ts';
import { plainRecord } from '../../../../manager/autoscaler/records.ts';
import { type AutoscaleSpec, LoadModel } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { cpu, NOW, S, tasksIn } from '../support/decisions.ts';

const SPEC: AutoscaleSpec = { mode: '', max: 40, metrics: [cpu(0.7)], schedules: [] };
const REQUEST = { cores: 1, memoryBytes: undefined };
const HOUR = 3600;
const at = (second: number) => NOW + second * 1000;

function observe(learner: Learner, nowMs: number, demand: number, change = 0): void {
  const replicas = Math.ceil(demand);
  learner.observe({
    replicas: replicas + change,
    record: plainRecord(replicas, 'as-needed', '', nowMs),
    memory: EMPTY_MEMORY,
    situation: { demand, replicas, readyTasks: replicas, tolerance: 0.1, isRebalancing: false },
  });
}

/** Returns a learner that has observed the load once per second, and the number of times it was stored. */
function trained(seconds: number, load: (second: number) => number, spec = SPEC) {
  const learner = new Learner(spec, REQUEST, undefined);
  let saves = 0;
  for (let second = 0; second <= seconds; second++) {
    observe(learner, at(second), load(second));
    if (learner.shouldSave && learner.save()) saves++;
  }
  return { learner, saves };
}

const hourly = (second: number) => (second % HOUR >= 1800 && second % HOUR < 1980 ? 20 : 4);

test('there is no forecast in the first half hour', (t) => {
  const { learner } = trained(1799, () => 4);
  t.is(learner.outlook(at(1800)), undefined);
  t.is(learner.status(at(1800)).messages[0], 'learning: observed the load for 29 of 30 minutes');
  observe(learner, at(1800), 4);
  t.like(learner.outlook(at(1801)), { headroom: 0, rise: undefined });
});

test('the status of a latency metric explains why learning has not begun', (t) => {
  const latency = { name: '', kind: { $case: 'latency', value: { targetNs: S } } } as const;
  const learner = new Learner({ ...SPEC, metrics: [latency] }, REQUEST, undefined);
  t.regex(learner.status(NOW).messages[1] ?? '', /after a missed latency target/);
});

test('a recurring rise is announced one start time ahead, also by the next leader', (t) => {
  const { learner } = trained(2 * HOUR, hourly);
  learner.taskStarted(45_000);
  const stored = LoadModel.decode(LoadModel.encode(learner.save()).finish());
  const next = new Learner(SPEC, REQUEST, stored);
  const riseAt = (second: number) => {
    observe(next, at(second - 1), 4);
    return next.outlook(at(second))?.rise?.atMs;
  };
  t.is(riseAt(2 * HOUR + 1739), undefined);
  t.is(riseAt(2 * HOUR + 1740), at(2 * HOUR + 1800));
  const { messages, expected } = next.status(at(2 * HOUR + 1740));
  t.deepEqual(expected, [{ period: 'hour', atMs: at(2 * HOUR + 1800), replicas: 20 }]);
  t.is(messages[0], 'tasks start in 45 s');
  t.is(messages[3], 'the load is expected to need 20 tasks at 16:30:00, as in the last two hours');
  t.is(riseAt(2 * HOUR + 2100), undefined);
});

test('a service that is over its budget gets the tasks for a long rise minute by minute', (t) => {
  const stored = trained(HOUR, () => 4).learner.save();
  const minute = at(HOUR) / 60_000 + 1;
  const rises = [120, 60].map((ago) => ({
    minute: minute - ago,
    minutes: 4,
    demand: 20,
    growth: 16,
  }));
  const outlooks = (credit: number) =>
    [70, 130, 250].map((second) => {
      const budget = { spare: 0, changes: 0, pressure: 0, churn: 0, credit };
      const learner = new Learner(SPEC, REQUEST, { ...stored, rises, budget });
      observe(learner, at(HOUR + second - 1), 4);
      return learner.outlook(at(HOUR + second));
    });
  const demands = (credit: number) => outlooks(credit).map((outlook) => outlook?.rise?.demand);
  t.deepEqual(demands(0), [20, 20, 20]);
  t.deepEqual(demands(-100), [8, 12, 20]);
  t.deepEqual(
    outlooks(0)[0]?.gains,
    { surge: 0, trend: 0 },
    'an expected rise is not extrapolated',
  );
});

test('new targets discard the model except for the start time, and other settings keep it', (t) => {
  const observedAfter = (spec: AutoscaleSpec, cores: number) => {
    const { learner } = trained(100, () => 4);
    learner.taskStarted(3_000);
    const restored = new Learner(spec, { ...REQUEST, cores }, learner.save()).status(NOW);
    learner.configure(spec, { ...REQUEST, cores });
    t.like(learner.status(NOW), { observedMs: restored.observedMs, startMs: 3_000 });
    return restored.observedMs;
  };
  t.is(observedAfter({ ...SPEC, max: 7, min: 2 }, 1), 100_000);
  t.is(observedAfter({ ...SPEC, metrics: [cpu(0.5)] }, 1), 0);
  t.is(observedAfter(SPEC, 2), 0);
});

test("the user's own rules replace the settling time and the early scale-up", (t) => {
  const outlook = (spec: Partial<AutoscaleSpec>) => {
    const { learner } = trained(1800, () => 4, { ...SPEC, ...spec });
    observe(learner, at(1801), 4, 1);
    return learner.outlook(at(1802));
  };
  t.like(outlook({}), { holdUntilMs: at(1861), drift: 0.05, filtersNoise: true });
  t.like(outlook({ down: { stabilizeNs: 5 * S, select: '', policies: [] } }), { holdUntilMs: 0 });
  t.like(outlook({}), { addsRiseAtOnce: true });
  t.like(outlook({ up: { select: 'disabled', policies: [] } }), { addsRiseAtOnce: false });
  t.like(outlook({ up: { select: '', policies: [tasksIn(1, 60)] } }), { addsRiseAtOnce: false });
  t.like(outlook({ toleranceUp: 0.1 }), { drift: undefined });
  t.like(outlook({ fast: { disabled: true } }), { gains: { surge: 0 }, filtersNoise: false });
});

test('the model is stored six times in its first hour, then hourly, and never without load', (t) => {
  t.is(trained(4 * HOUR, () => 4).saves, 9);
  t.is(trained(4 * HOUR, () => 0).saves, 0);
});

test('a stored model has less than 150 bytes, and less than 4 kB with a full log of rises', (t) => {
  const model = trained(HOUR, (second) => 4 + Math.sin(second)).learner.save();
  t.true(LoadModel.encode(model).finish().length < 150);
  const rise = { minute: NOW / 60_000, minutes: 5, demand: 12.3, growth: 4.5 };
  const rises = Array.from({ length: MAX_RISES }, () => rise);
  t.true(LoadModel.encode({ ...model, rises }).finish().length < 4096);
});

test('gaps, clock steps and extreme loads leave the model finite', (t) => {
  const stored = trained(2 * HOUR, hourly).learner.save();
  const step = fc.record({
    afterMs: fc.constantFrom(0, 1, 1_000, 1_000, 5_000, 60_000, 1e10, -1, -3_600_000, -1e10),
    demand: fc.constantFrom(0, 1e-9, 4, 30, 1e6),
  });
  fc.assert(
    fc.property(fc.boolean(), fc.array(step, { maxLength: 60 }), (isNew, steps) => {
      const learner = new Learner(SPEC, REQUEST, isNew ? undefined : stored);
      let nowMs = stored.atMs;
      observe(learner, nowMs, 4);
      for (const { afterMs, demand } of steps) {
        nowMs += afterMs;
        observe(learner, nowMs, demand);
      }
      const model = learner.save();
      // JSON writes NaN and infinities as null.
      const state = [model, learner.outlook(nowMs) ?? {}, learner.status(nowMs)];
      t.notRegex(JSON.stringify(state), /null|NaN/);
      t.true(model.observedMs <= stored.observedMs + 5_000 * steps.length);
    }),
    { seed: 1, numRuns: 200 },
  );
});

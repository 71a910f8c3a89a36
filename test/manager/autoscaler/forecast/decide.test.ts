import test from 'ava';
import fc from 'fast-check';
import type { Outlook } from '../../../../manager/autoscaler/forecast/outlook.ts';
import { replay } from '../../../../manager/autoscaler/replay.ts';
import {
  type Answer,
  type Ask,
  ask,
  askAndKeep,
  cpu,
  list,
  NOW,
  requests,
  S,
  tasksIn,
} from '../support/decisions.ts';

/** A forecast that changes nothing for four tasks at the target. */
const CALM: Outlook = {
  leadMs: 45_000,
  headroom: 0,
  retained: 0,
  rise: undefined,
  recent: 4,
  smoothed: 4,
  noise: 0.2,
  filtersNoise: false,
  peak: 20,
  gains: { surge: 1, trend: 1 },
  drift: 0.05,
  holdUntilMs: 0,
};
const RISE = {
  period: 'day',
  atMs: NOW + 60_000,
  untilMs: NOW + 120_000,
  demand: 11.5,
  growth: 7.5,
} as const;
const four = (load: number) => [load, load, load, load];
const row = (outlook: Partial<Outlook>, over: Partial<Ask> = {}): Ask => ({
  replicas: 4,
  tasks: four(0.7),
  input: { outlook: { ...CALM, ...outlook } },
  ...over,
});

const CASES: Record<string, readonly [Ask, Answer]> = {
  'a calm forecast changes nothing': [row({}), { to: 4, reason: 'within-tolerance' }],
  'headroom adds tasks': [
    row({ headroom: 6 }),
    { to: 6, reason: 'forecast', says: /but the usual bursts need 6 tasks: 4 -> 6$/ },
  ],
  'headroom keeps tasks': [
    row({ headroom: 4 }, { tasks: four(0.1) }),
    { to: 4, reason: 'forecast', says: /^kept at 4: cpu at 10 %/ },
  ],
  'tasks are retained, but not added, while the count changes too often': [
    row({ retained: 6 }, { tasks: four(0.1) }),
    { to: 4, reason: 'forecast', says: /kept for five minutes/ },
  ],
  'an expected rise adds tasks': [
    row({ rise: RISE }),
    { to: 12, reason: 'forecast', says: /need 12 tasks at 14:01:00, as in the last two days/ },
  ],
  'a surge is extrapolated up to the recent peak': [
    row({}, { fast: four(0.95) }),
    { to: 20, reason: 'forecast', says: /surging and is expected to need 20 tasks within 105 s/ },
  ],
  'a surge is ignored if earlier surges did not last': [
    row({ gains: { surge: 0, trend: 1 } }, { fast: four(0.95) }),
    { to: 4 },
  ],
  'a trend is extrapolated over the start time': [
    row({ smoothed: 3.5 }),
    { to: 6, reason: 'forecast', says: /is rising/ },
  ],
  'the same trend needs no forecast if tasks start quickly': [
    row({ smoothed: 3.5, leadMs: 2_000 }),
    { to: 4 },
  ],
  'a lasting overload within the tolerance adds a task': [
    row({ recent: 4.3, smoothed: 4.3 }, { tasks: four(0.75) }),
    { to: 5, reason: 'forecast' },
  ],
  'the fast window ignores a burst within the usual noise': [
    row({ filtersNoise: true, noise: 0.4 }, { spec: { fast: undefined }, fast: four(0.9) }),
    { to: 4 },
  ],
  'the fast window reacts to a burst beyond the usual noise': [
    row(
      { filtersNoise: true, gains: { surge: 0, trend: 0 } },
      { spec: { fast: undefined }, fast: four(0.9) },
    ),
    { to: 6, reason: 'fast-window' },
  ],
  'load that a new task has taken over is not counted twice': [
    row({}, { spec: { warmupNs: 0 }, tasks: [0.93, 0.93, 0.93, { young: 0.7 }], fast: four(0.7) }),
    { to: 4, reason: 'as-needed', says: /new tasks have taken over/ },
  ],
  'a load that stays high after a scale-up adds more tasks': [
    row({ recent: 5.7, smoothed: 5.7 }, { spec: { warmupNs: 0 }, tasks: [1, 1, 1, { young: 1 }] }),
    { to: 6 },
  ],
  'a recent change delays scaling down': [
    row({ holdUntilMs: NOW + 5_000 }, { tasks: four(0.1) }),
    { to: 4, reason: 'settling', says: /^would scale to 1, held until 14:00:05/ },
  ],
  'a small scale-down is deferred while the count changes too often': [
    row({ deferred: 4 }, { tasks: four(0.5) }),
    { to: 4, reason: 'settling', says: /^would scale to 3, held for up to five minutes/ },
  ],
  'a large scale-down is not deferred': [row({ deferred: 4 }, { tasks: four(0.3) }), { to: 2 }],
  'a scale-down that the HPA would also make is not deferred': [
    row({ deferred: 3 }, { tasks: four(0.5) }),
    { to: 3 },
  ],
  'an expected rise is exempt from the default rate policies, and other load is not': [
    row({ rise: RISE, addsRiseAtOnce: true, headroom: 20 }, { spec: { up: undefined } }),
    { to: 12, says: /the rate of change is limited/ },
  ],
  'the maximum limits the forecast': [
    row({ rise: RISE }, { spec: { max: 7 } }),
    { to: 7, says: /the forecast calls for 12, the maximum is 7/ },
  ],
  'a rate policy limits the forecast': [
    row({ rise: RISE }, { spec: { up: { select: '', policies: [tasksIn(1, 60)] } } }),
    { to: 5 },
  ],
  'the scale-up window delays the forecast': [
    row({ rise: RISE }, { spec: { up: { stabilizeNs: 60 * S, select: '', policies: [] } } }),
    { to: 4, reason: 'stabilized-up' },
  ],
  'a disabled forecast is ignored': [row({ rise: RISE }, { spec: { forecast: false } }), { to: 4 }],
  'the forecast is not applied without samples': [
    row({ rise: RISE }, { tasks: ['missing'] }),
    { to: 4, reason: 'no-samples' },
  ],
  'the forecast does not delay scaling to zero': [
    row(
      { headroom: 4, rise: RISE, holdUntilMs: NOW + 5_000 },
      {
        spec: { min: 0, metrics: [requests(10)] },
        tasks: four(0),
        memory: { activeAtMs: NOW - 300_000 },
      },
    ),
    { to: 0, reason: 'to-zero' },
  ],
  'the forecast does not wake a service': [
    row({ rise: RISE }, { spec: { min: 0, metrics: [requests(10)] }, replicas: 0, tasks: [] }),
    { to: 0, reason: 'idle' },
  ],
};

for (const [title, [question, { to, reason, says }]] of Object.entries(CASES)) {
  test(title, (t) => {
    const { replicas, record } = ask(question);
    t.is(replicas, to, record.message);
    if (reason !== undefined) t.is(record.reason, reason);
    if (says !== undefined) t.regex(record.message, says);
    t.deepEqual(replay(undefined, [askAndKeep(question)])[0]?.differs, []);
  });
}

test('the demand is the load in tasks, for the metric that needs the most', (t) => {
  const demand = (question: Ask) => ask(question).situation?.demand;
  t.is(demand({ replicas: 2, tasks: [1, 0.5], spec: { metrics: [cpu(0.5)] } }), 3);
  t.is(demand({ replicas: 2, tasks: [1, 'missing'], spec: { metrics: [cpu(0.5)] } }), 4);
  t.is(demand({ replicas: 2, tasks: [1, 'starting'], spec: { metrics: [cpu(0.5)] } }), 2);
  const metrics = [cpu(0.5), list(10)];
  t.is(demand({ replicas: 1, tasks: [1], spec: { metrics }, metrics: [undefined, 55] }), 5.5);
  const memory = { name: '', kind: { $case: 'memory', value: { average: 1 } } } as const;
  t.is(demand({ replicas: 1, tasks: [1], spec: { metrics: [memory] } }), undefined);
});

test('a forecast never lowers the count or exceeds the maximum, and replays exactly', (t) => {
  const load = fc.double({ min: 0, max: 60, noNaN: true });
  const share = fc.double({ min: 0, max: 1, noNaN: true });
  const outlooks = fc.record({
    headroom: fc.nat(60),
    recent: load,
    smoothed: load,
    peak: load,
    gains: fc.record({ surge: share, trend: share }),
    rise: fc.constantFrom(undefined, RISE),
    holdUntilMs: fc.constantFrom(0, NOW + 1_000),
  });
  const loads = fc.array(share, { minLength: 1, maxLength: 20 });
  fc.assert(
    fc.property(outlooks, loads, (outlook, tasks) => {
      const plain = { spec: { max: 25 }, replicas: tasks.length, tasks };
      const { replicas } = ask(row(outlook, plain));
      t.true(replicas >= ask(plain).replicas && replicas <= 25);
      t.deepEqual(replay(undefined, [askAndKeep(row(outlook, plain))])[0]?.differs, []);
    }),
    { seed: 1, numRuns: 300 },
  );
});

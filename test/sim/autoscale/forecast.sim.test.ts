/** Checks the forecast in the closed loop, on synthetic series that are long enough to learn from. */
import test from 'ava';
import { SeededRandom } from '../random.ts';
import { SPEC } from './compare.ts';
import type { Controller } from './controller.ts';
import { HpaController } from './hpa.ts';
import { missedGoals, parseSeries, scoreOf, traceOf } from './recorded.ts';
import { MAX, run, TARGET } from './run.ts';
import { ShoalController } from './shoal.ts';
import type { Trace } from './traces.ts';

const HOUR_MS = 3_600_000;

function synthetic(hours: number, count: (minute: number) => number, startMs: number): Trace {
  const counts = Array.from({ length: hours * 60 + 1 }, (_, minute) => count(minute));
  const series = { name: 'synthetic', intervalMs: 60_000, counts };
  return traceOf(series, { fromDay: 0, days: hours / 24, startMs });
}

test('with slow starts and a fluctuating load, the forecast meets the goals', (t) => {
  const random = new SeededRandom(1);
  const trace = synthetic(12, () => 20 + 50 * (random.next() + random.next()) ** 2, 45_000);
  const shoal = scoreOf(trace, run(trace, new ShoalController(SPEC), 1));
  const hpa = scoreOf(trace, run(trace, new HpaController(TARGET, MAX), 1));
  t.deepEqual(missedGoals(shoal, hpa), [], JSON.stringify({ shoal, hpa }));
});

test('an hourly spike causes almost no late requests from its third time on, despite leader changes', (t) => {
  const lateIn = (hours: number) => {
    const trace = synthetic(
      hours,
      (minute) => (minute % 60 >= 20 && minute % 60 < 25 ? 10 : 1),
      45_000,
    );
    return run({ ...trace, restartMs: 0.9 * HOUR_MS }, new ShoalController(SPEC), 1).late;
  };
  const learning = lateIn(2);
  const learned = lateIn(4) - learning;
  t.true(learned < learning / 100, `${learning} late requests, then ${learned}`);
});

test('an hourly spike causes at most 1.5 times the changes of the HPA', (t) => {
  const trace = synthetic(8, (minute) => (minute % 60 >= 20 && minute % 60 < 25 ? 10 : 1), 45_000);
  // The first two spikes are unexpected.
  const changes = (controller: Controller) =>
    run(trace, controller, 1).changedAtMs.filter((atMs) => atMs > 2 * HOUR_MS).length;
  const [shoal, hpa] = [
    changes(new ShoalController(SPEC)),
    changes(new HpaController(TARGET, MAX)),
  ];
  t.true(shoal <= 1.5 * hpa, `${shoal} changes, compared with ${hpa}`);
});

test('a recorded series is interpolated and scaled to a peak of 30 tasks', (t) => {
  const series = parseSeries('web-43200s.txt', '0\n10\n5\n');
  const { rate } = traceOf(series, { fromDay: 0, days: 1, startMs: 0 });
  t.deepEqual(
    [0, 6, 12, 18].map((hours) => rate(hours * HOUR_MS)),
    [0, 525, 1050, 787.5],
  );
  t.throws(() => traceOf(series, { fromDay: 1, days: 1, startMs: 0 }), {
    message: /shorter than 2 days/,
  });
  t.throws(() => parseSeries('web.txt', '1'), { message: /must end with the interval/ });
  t.throws(() => parseSeries('web-60s.txt', '1\n-2'), { message: /^web-60s.txt:2: expected/ });
});

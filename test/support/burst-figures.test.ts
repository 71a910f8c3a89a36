import test from 'ava';
import { APPS } from '../bench/burst/apps.ts';
import { type Figure, figuresOf, type Run } from '../bench/burst/figures.ts';
import { neededTasks } from '../bench/burst/need.ts';
import { tableOf } from '../bench/burst/report.ts';
import { SCENARIOS, type Scenario } from '../bench/burst/scenarios.ts';
import { schedule } from '../bench/burst/schedule.ts';
import { arrivalsOf, type Outcome, type Visit } from '../bench/burst/visitors.ts';

const named = (name: string) => SCENARIOS.find((it) => it.name === name) as Scenario;

function pages(count: number, atS: number, outcome: Outcome, tookMs = 100): Visit[] {
  const visit = { atMs: atS * 1_000, isPage: true, proxy: 0, lateMs: 0, tookMs, outcome };
  return new Array<Visit>(count).fill(visit);
}

function valuesOf(name: string, visits: Visit[][], counts: Record<number, number> = {}): number[] {
  const readings = Object.entries(counts).map(([second, replicas]) => {
    return { atMs: Number(second) * 1_000, replicas, ready: replicas, message: '' };
  });
  const measured = { capacity: 10, need: 4, streamFailures: 0, visits: visits.flat(), readings };
  const run: Run = { scenario: named(name), ...measured };
  return figuresOf(run).map(({ value }) => value);
}

test('a burst counts only the pages of its window', (t) => {
  const files = pages(100, 30, 'served').map((visit) => ({ ...visit, isPage: false }));
  const early = [pages(9, -1, 'served'), pages(4, 21, 'abandoned')];
  const visits = [...early, pages(3, 22, 'served'), pages(1, 59, 'rejected'), files];
  t.deepEqual(valuesOf('burst-gunicorn', visits, { 5: 10, 50: 6 }), [37.5, 10, 4, 2.5]);
  t.deepEqual(valuesOf('burst-slow-php', visits, { 5: 4 }), [75, 4, 4, 1]);
  t.is(valuesOf('burst-500ms', visits, { 5: 9, 185: 4, 230: 6 }).at(-1), 2);
});

test('an overload counts responses by their end, and the recovery by arrival', (t) => {
  const uncounted = [
    pages(50, 9, 'served'),
    pages(50, 29, 'served', 1_500),
    pages(9, 34, 'failed'),
  ];
  const during = [
    pages(100, 9, 'served', 1_500),
    pages(100, 20, 'served'),
    pages(9, 20, 'abandoned'),
  ];
  const after = [pages(3, 35, 'served'), pages(1, 45, 'abandoned')];
  t.deepEqual(valuesOf('overload-php-cpu', [...uncounted, ...during, ...after]), [50, 75]);
});

test('the need rises for a latency target only if pages can meet the target', (t) => {
  const arrivals = arrivalsOf(named('burst-gunicorn'), 10, 3, 1);
  const burst = arrivals.filter(({ atMs, isPage }) => isPage && atMs >= 0);
  const need = (targetMs: number) =>
    neededTasks(APPS.gunicorn, { rate: 25, capacity: 10 }, burst, { targetMs, max: 20 });
  t.deepEqual([5_000, 200, 50].map(need), [4, 5, 4]);
});

test('the table has the median and the worst run, and compares with the baseline', (t) => {
  const rowOf = (bound: NonNullable<Figure['bound']>, own: number[], old: number[]) => {
    const results = Object.entries({ own, old }).flatMap(([platform, values]) =>
      values.map((value) => {
        const figures = [{ title: 'served', value, unit: '%', better: 'higher', bound } as const];
        return { platform, scenario: 'a', figures, busy: 0, lateMs: 0 };
      }),
    );
    return tableOf(results, ['a'], 'old')[2]?.split(' | ').slice(3, 6);
  };
  t.deepEqual(rowOf(99, [100, 90, 99], [98.99]), ['99% / 90%', 'pass', '98.9%']);
  t.is(rowOf(99, [100, 90, 98.99], [100])?.[1], 'FAIL');
  t.is(rowOf({ ofBaseline: 0.95 }, [77], [80])?.[1], 'pass');
  t.is(rowOf({ ofBaseline: 0.95 }, [75], [80])?.[1], 'FAIL');
  t.is(rowOf('range', [90, 96], [95, 99])?.[1], 'pass');
  t.is(rowOf('range', [90, 94], [95, 99])?.[1], 'FAIL');
});

test('the schedule staggers bursts, and keeps its limits', (t) => {
  const job = { scenario: named('burst-php-cpu'), capacity: 10 };
  const plan = (cores: number, parallel: number) => schedule([job, job], { cores, parallel });
  t.deepEqual(
    [plan(9, 2), plan(9, 1), plan(0, 2)].map(([, second]) => second?.deployS),
    [8, plan(9, 1)[0]?.endS, plan(0, 2)[0]?.endS],
  );
});

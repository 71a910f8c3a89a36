// The figures of one run, and their bounds. README.md explains them.
import { cpuLimitOf } from './apps.ts';
import type { State } from './platform.ts';
import type { Scenario } from './scenarios.ts';
import type { Visit } from './visitors.ts';

const MINUTE_MS = 60_000;
/** The first seconds of an overload, and those after its end, do not count. */
const OVERLOAD_GRACE_MS = 10_000;
const RECOVERY_GRACE_MS = 5_000;

export type Reading = State & Readonly<{ atMs: number }>;

export type Run = Readonly<{
  scenario: Scenario;
  /** Pages per second of one task. */
  capacity: number;
  need: number;
  visits: readonly Visit[];
  readings: readonly Reading[];
  streamFailures: number;
}>;

/**
 * A number is the worst value that passes. `range` passes unless all runs are worse than all runs of the baseline.
 * `ofBaseline` is a share of the baseline's median.
 */
export type Bound = number | 'range' | Readonly<{ ofBaseline: number }>;

export type Figure = Readonly<{
  title: string;
  value: number;
  unit: '%' | ' ms' | '';
  better: 'higher' | 'lower';
  bound?: Bound;
}>;

/** Returns the figures of a run. A figure is omitted if the run is too short for it. */
export function figuresOf(run: Run): Figure[] {
  return FIGURES[run.scenario.kind](run).filter(({ value }) => Number.isFinite(value));
}

/** Compares each kind of page with the twin. A kind of which the twin serves nothing is omitted. */
export function twinFigures(run: Run, twin: Run): Figure[] {
  const [own, twins] = [run, twin].map(({ visits }) =>
    Map.groupBy(
      visits.filter((visit) => visit.isPage && visit.atMs >= 0 && isServed(visit)),
      ({ extra }) => extra?.name ?? 'pages',
    ),
  );
  return [...(twins ?? [])].map(([name, { length }]) =>
    share(`${name} served, of the twin's`, (own?.get(name)?.length ?? 0) / length, 95),
  );
}

/** Returns the time of the slowest page that was served. */
function slowest(run: Run): Figure {
  const times = pagesIn(run, 0, Infinity)
    .filter(isServed)
    .map(({ tookMs }) => tookMs);
  return {
    title: 'slowest page',
    value: Math.round(percentile(times, 1)),
    unit: ' ms',
    better: 'lower',
  };
}

const FIGURES: Readonly<Record<Scenario['kind'], (run: Run) => Figure[]>> = {
  burst: (run) => burstFigures(run, { percent: 99, slowFromS: 22, timesNeed: 2 }),
  zero: (run) => burstFigures(run, { percent: 95, slowFromS: 28, timesNeed: 3 }),
  settle: (run) => {
    const fromMs = Math.max(MINUTE_MS, endMsOf(run) - MINUTE_MS);
    const counts = run.readings.filter(({ atMs }) => atMs >= fromMs).map((it) => it.replicas);
    const span = Math.max(...counts) - Math.min(...counts);
    return [...FIGURES.burst(run), count('span of the count in the last minute', span, 1)];
  },
  overload: overloadFigures,
  normal: (run) => {
    const pages = pagesIn(run, 0, endMsOf(run));
    const times = pages.filter(isServed).map(({ tookMs }) => tookMs);
    const latency = (title: string, rank: number): Figure => {
      const value = Math.round(percentile(times, rank));
      return { title, value, unit: ' ms', better: 'lower', bound: 'range' };
    };
    const rejected = run.visits.filter(({ outcome }) => outcome === 'rejected');
    return [
      count('rejected requests', rejected.length, 0),
      share('served', servedShare(pages), 'range'),
      latency('p50', 0.5),
      latency('p95', 0.95),
    ];
  },
  mix: (run) => [share('served', servedShare(pagesIn(run, 0, Infinity))), slowest(run)],
  dependency: (run) => [
    share('served', servedShare(pagesIn(run, 0, endMsOf(run))), { ofBaseline: 0.95 }),
    count('highest count', highestCount(run)),
  ],
};

function burstFigures(
  run: Run,
  bounds: Readonly<{ percent: number; slowFromS: number; timesNeed: number }>,
): Figure[] {
  const fromS = run.scenario.delayS > 0 ? bounds.slowFromS : 0;
  const title = `served in seconds ${fromS} to ${Math.min(endMsOf(run), MINUTE_MS) / 1_000}`;
  return [
    share(title, servedShare(pagesIn(run, fromS * 1_000, MINUTE_MS)), bounds.percent),
    count('highest count', highestCount(run)),
    count('need', run.need),
    count('highest count to need', highestCount(run) / run.need, bounds.timesNeed),
  ];
}

function overloadFigures(run: Run): Figure[] {
  const { app, max = Number.NaN, streams } = run.scenario;
  const endMs = endMsOf(run);
  const completed = pagesIn(run, -Infinity, endMs).filter((visit) => {
    const doneMs = visit.atMs + visit.lateMs + visit.tookMs;
    return isServed(visit) && doneMs >= OVERLOAD_GRACE_MS && doneMs < endMs;
  });
  const possible = (max * run.capacity * (endMs - OVERLOAD_GRACE_MS)) / 1_000;
  const bound = streams === 'polls' && cpuLimitOf(app) !== undefined ? 70 : 85;
  const later = pagesIn(run, endMs + RECOVERY_GRACE_MS, Infinity);
  return [
    share('capacity served after 10 s', completed.length / possible, bound),
    share('served from 5 s after the end', servedShare(later), 99),
    ...(streams === undefined ? [] : [count(`failed ${streams}`, run.streamFailures)]),
  ];
}

export function pagesIn({ visits }: Pick<Run, 'visits'>, fromMs: number, toMs: number): Visit[] {
  return visits.filter(({ atMs, isPage }) => isPage && atMs >= fromMs && atMs < toMs);
}

export function percentile(values: readonly number[], rank: number): number {
  return values.toSorted((a, b) => a - b)[Math.ceil(rank * values.length) - 1] ?? Number.NaN;
}

function share(title: string, ratio: number, bound?: Bound): Figure {
  return {
    title,
    value: ratio * 100,
    unit: '%',
    better: 'higher',
    ...(bound !== undefined && { bound }),
  };
}

function count(title: string, value: number, bound?: number): Figure {
  return { title, value, unit: '', better: 'lower', ...(bound !== undefined && { bound }) };
}

function endMsOf({ scenario }: Run): number {
  return scenario.during.seconds * 1_000;
}

function highestCount({ readings }: Run): number {
  return Math.max(...readings.map(({ replicas }) => replicas));
}

function isServed({ outcome }: Visit): boolean {
  return outcome === 'served';
}

function servedShare(visits: readonly Visit[]): number {
  return visits.filter(isServed).length / visits.length;
}

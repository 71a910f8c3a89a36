import { SERVICE_RATE } from './plant.ts';
import type { Outcome } from './run.ts';
import { TARGET } from './run.ts';
import type { Trace } from './traces.ts';

const DAY_MS = 86_400_000;
/** A series is scaled so that its peak needs 30 tasks at the target utilization. */
const PEAK_RATE = 30 * SERVICE_RATE * TARGET;

/** Counts at a regular interval, such as requests per minute. */
export type Series = Readonly<{ name: string; intervalMs: number; counts: readonly number[] }>;

/** The part of a series to simulate, and the time that a task needs to start. */
export type Excerpt = Readonly<{
  fromDay: number;
  days: number;
  startMs: number;
  patienceMs?: number | undefined;
}>;

export type Score = Readonly<{
  /** Fraction of the requests that were late. */
  late: number;
  /** Task-seconds above what the load needed, as a fraction of the task-seconds that it needed. */
  spare: number;
  changesPerDay: number;
}>;

/** Parses a file with one count per line. The file name ends with the interval, as in `nasa-60s.txt`. */
export function parseSeries(fileName: string, text: string): Series {
  const [, name, seconds] = /^(.+)-([1-9]\d*)s\.\w+$/.exec(fileName) ?? [];
  if (name === undefined) {
    throw new Error(`${fileName}: the name must end with the interval, as in nasa-60s.txt`);
  }
  const counts = text
    .trimEnd()
    .split('\n')
    .map((line, index) => {
      const count = line.trim() === '' ? Number.NaN : Number(line);
      if (count >= 0 && count < Infinity) return count;
      throw new Error(`${fileName}:${index + 1}: expected a number that is at least 0`);
    });
  return { name, intervalMs: Number(seconds) * 1000, counts };
}

/** Returns an excerpt of a series as a trace. The counts are interpolated linearly and scaled to the excerpt's peak. */
export function traceOf(series: Series, { fromDay, days, startMs, patienceMs }: Excerpt): Trace {
  const { name, intervalMs } = series;
  const first = Math.round((fromDay * DAY_MS) / intervalMs);
  const length = Math.ceil((days * DAY_MS) / intervalMs);
  const counts = series.counts.slice(first, first + length + 1);
  if (counts.length < length) {
    throw new Error(`${name}: the series is shorter than ${fromDay + days} days`);
  }
  const peak = counts.reduce((a, b) => Math.max(a, b), 0);
  if (peak === 0) throw new Error(`${name}: the series has no load in these days`);
  const rate = (atMs: number) => {
    const index = Math.floor(atMs / intervalMs);
    const from = counts[index] ?? 0;
    const to = counts[index + 1] ?? from;
    return ((from + (to - from) * (atMs / intervalMs - index)) * PEAK_RATE) / peak;
  };
  return {
    name,
    durationMs: days * DAY_MS,
    rate,
    plant: { startMs, lossRatio: 0, patienceMs },
    restartMs: 0,
  };
}

export function scoreOf(trace: Trace, outcome: Outcome): Score {
  let neededSeconds = 0;
  for (let atMs = 500; atMs < trace.durationMs; atMs += 1000) {
    neededSeconds += Math.max(1, Math.ceil(trace.rate(atMs) / SERVICE_RATE / TARGET - 1e-9));
  }
  return {
    late: outcome.late / outcome.requests,
    spare: outcome.overProvisioned / neededSeconds,
    changesPerDay: (outcome.changedAtMs.length * DAY_MS) / trace.durationMs,
  };
}

/** Returns the goals that Shoal misses on one series, compared with the HPA. */
export function missedGoals(shoal: Score, hpa: Score): string[] {
  return [
    ...(shoal.late > hpa.late ? ['more late requests'] : []),
    ...(shoal.spare > hpa.spare + 0.01 ? ['over 1 point more spare capacity'] : []),
    ...(shoal.changesPerDay > 1.5 * hpa.changesPerDay ? ['over 1.5 times the changes'] : []),
  ];
}

import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { parseArgs } from 'node:util';
import { messageOf } from '../../../shared/errors.ts';
import { SPEC } from './compare.ts';
import { HpaController } from './hpa.ts';
import { missedGoals, parseSeries, type Score, scoreOf, traceOf } from './recorded.ts';
import { MAX, run, TARGET } from './run.ts';
import { ShoalController } from './shoal.ts';
import type { Trace } from './traces.ts';

const USAGE = `Usage: npm run bench:autoscale -- [OPTIONS] FILE...

Runs recorded load through Shoal's autoscaler and through the Kubernetes HPA. A file has one count per line, and its
name ends with the interval, as in nasa-60s.txt.

  --days N       Number of days to simulate (default 4)
  --from-day N   Number of days to skip (default 0)
  --start N      Seconds that a task needs to start; can be repeated (default 2 and 45)
  --patience N   Seconds after which a visitor leaves, or 0 for never; can be repeated (default 0 and 2)
  --seed N       Seed of the random arrivals (default 1)
  --no-forecast  Run Shoal with autoscale.forecast=false`;

const CACHE = join(import.meta.dirname, '../../../.cache/autoscale');
/** The HPA's results are cached until one of these files changes. */
const HPA_SOURCES = ['hpa.ts', 'plant.ts', 'run.ts', 'recorded.ts', '../random.ts'];
const WIDTHS = [12, 7, 9, 22, 18, 20] as const;

function main(): void {
  const { values, positionals: files } = parseArgs({
    allowPositionals: true,
    options: {
      days: { type: 'string', default: '4' },
      'from-day': { type: 'string', default: '0' },
      start: { type: 'string', multiple: true, default: ['2', '45'] },
      patience: { type: 'string', multiple: true, default: ['0', '2'] },
      seed: { type: 'string', default: '1' },
      'no-forecast': { type: 'boolean', default: false },
    },
  });
  if (files.length === 0) throw new Error(USAGE);
  const days = numberOf('days', values.days, 0.01);
  const fromDay = numberOf('from-day', values['from-day'], 0);
  const seed = numberOf('seed', values.seed, 0);
  const spec = values['no-forecast'] ? { ...SPEC, forecast: false } : SPEC;
  const cases = files.flatMap((file) => {
    const series = parseSeries(basename(file), readFileSync(file, 'utf8'));
    return values.patience.flatMap((patience) =>
      values.start.map((start) => {
        const patienceMs = numberOf('patience', patience, 0) * 1000 || undefined;
        const excerpt = { fromDay, days, startMs: numberOf('start', start, 0) * 1000, patienceMs };
        return { trace: traceOf(series, excerpt), key: JSON.stringify([series, excerpt, seed]) };
      }),
    );
  });

  print(['series', 'start', 'patience', 'late %', 'spare %', 'changes a day', '(Shoal / HPA)']);
  const totals = new Map<string, { shoal: number; hpa: number }>();
  for (const { trace, key } of cases) {
    const shoal = scoreOf(trace, run(trace, new ShoalController(spec), seed));
    const hpa = cachedHpa(trace, seed, key);
    const both = (format: (score: Score) => string) => `${format(shoal)} / ${format(hpa)}`;
    const { startMs, patienceMs } = trace.plant;
    print([
      trace.name,
      `${startMs / 1000} s`,
      patienceMs ? `${patienceMs / 1000} s` : '',
      both(({ late }) => (100 * late).toFixed(5)),
      both(({ spare }) => (100 * spare).toFixed(1)),
      both(({ changesPerDay }) => changesPerDay.toFixed(0)),
      missedGoals(shoal, hpa).join(', '),
    ]);
    const group = `${startMs / 1000} s starts${patienceMs ? ` and ${patienceMs / 1000} s of patience` : ''}`;
    const total = totals.get(group) ?? { shoal: 0, hpa: 0 };
    totals.set(group, { shoal: total.shoal + shoal.late, hpa: total.hpa + hpa.late });
  }
  for (const [group, { shoal, hpa }] of totals) {
    if (hpa === 0) continue;
    console.log(`With ${group}, the late shares sum to ${(shoal / hpa).toFixed(2)} of the HPA's.`);
  }
}

function cachedHpa(trace: Trace, seed: number, key: string): Score {
  const hash = createHash('sha256').update(key);
  for (const source of HPA_SOURCES) hash.update(readFileSync(join(import.meta.dirname, source)));
  const path = join(CACHE, `${hash.digest('hex')}.json`);
  if (existsSync(path)) return JSON.parse(readFileSync(path, 'utf8'));
  const score = scoreOf(trace, run(trace, new HpaController(TARGET, MAX), seed));
  mkdirSync(CACHE, { recursive: true });
  writeFileSync(path, JSON.stringify(score));
  return score;
}

function numberOf(option: string, text: string, min: number): number {
  const value = Number(text);
  if (value >= min && value < Infinity) return value;
  throw new Error(`--${option} must be a number that is at least ${min}`);
}

function print(cells: readonly string[]): void {
  const padded = cells.map((cell, index) => cell.padEnd(WIDTHS[index] ?? 0));
  console.log(padded.join(' ').trimEnd());
}

try {
  main();
} catch (error) {
  console.error(messageOf(error));
  process.exitCode = 1;
}

import { median } from '../scale/measure.ts';
import { type Figure, pagesIn, percentile, type Run } from './figures.ts';
import type { Outcome } from './visitors.ts';

const ROW_MS = 2_000;

/** The figures of one run. `busy` is the machine's CPU use, and `lateMs` the 99th percentile of the generator's lateness. */
export type Result = Readonly<{
  platform: string;
  scenario: string;
  figures: readonly Figure[];
  busy: number;
  lateMs: number;
}>;

export function lineOf({ platform, scenario, figures, busy, lateMs }: Result): string {
  const parts = figures.map((figure) => {
    const hasFailed = typeof figure.bound === 'number' && !passes(figure, [figure.value], []);
    return `${figure.title} ${textOf(figure, figure.value)}${hasFailed ? ' (FAIL)' : ''}`;
  });
  return `${platform}: ${scenario}: ${parts.join(', ')} [${disturbanceOf(busy, lateMs)}]`;
}

/** Returns the lines of a Markdown table with a row for each figure, and a line about each platform's conditions. */
export function tableOf(
  results: readonly Result[],
  scenarios: readonly string[],
  baseline: string | undefined,
): string[] {
  const byPlatform = Map.groupBy(results, ({ platform }) => platform);
  const platforms = [...byPlatform.keys()];
  const rows = scenarios.flatMap((scenario) => {
    const runs = results.filter((result) => result.scenario === scenario);
    const figures = new Map(
      runs.flatMap((run) => run.figures.map((it) => [it.title, it] as const)),
    );
    return [...figures.values()].map((figure) => {
      const valuesOf = (platform: string | undefined) =>
        runs
          .filter((run) => run.platform === platform)
          .flatMap((run) => run.figures.find(({ title }) => title === figure.title)?.value ?? []);
      const cells = platforms.flatMap((platform) =>
        cellsOf(figure, valuesOf(platform), platform === baseline ? [] : valuesOf(baseline)),
      );
      return [scenario, figure.title, boundOf(figure), ...cells];
    });
  });
  const columns = platforms.flatMap((name) => [`${name}, median / worst`, 'result']);
  const header = ['scenario', 'figure', 'bound', ...columns];
  const conditions = [...byPlatform].map(([name, runs]) => {
    const highest = (key: 'busy' | 'lateMs') => Math.max(...runs.map((run) => run[key]));
    return `${name}: ${runs.length} runs, at worst ${disturbanceOf(highest('busy'), highest('lateMs'))}`;
  });
  const table = [header, header.map(() => '---'), ...rows];
  return [...table.map((cells) => `| ${cells.join(' | ')} |`), '', ...conditions];
}

/** Returns a line for every 2 s, with the pages that arrived in them and the autoscaler's state at their end. */
export function timelineOf(run: Run): string[] {
  const { before, during, after } = run.scenario;
  const outcomes: readonly Outcome[] = ['served', 'rejected', 'abandoned', 'failed'];
  const titles = ['second', 'arrivals', ...outcomes, 'p95 ms', 'count', 'ready'];
  const line = (cells: readonly (string | number)[], text: string) =>
    [...cells.map((cell, at) => String(cell).padStart(titles[at]?.length ?? 0)), text].join('  ');
  const lines = [line(titles, 'message')];
  const firstMs = -Math.ceil((before.seconds * 1_000) / ROW_MS) * ROW_MS;
  for (let fromMs = firstMs; fromMs < (during.seconds + after.seconds) * 1_000; fromMs += ROW_MS) {
    const pages = pagesIn(run, fromMs, fromMs + ROW_MS);
    const byOutcome = Map.groupBy(pages, ({ outcome }) => outcome);
    const times = byOutcome.get('served')?.map(({ tookMs }) => tookMs);
    const earlier = run.readings.filter(({ atMs }) => atMs < fromMs + ROW_MS);
    // The reason for a change of the count is more useful than the reason for keeping the count afterwards.
    const change = earlier.findLast(
      ({ atMs, replicas }, at) => atMs >= fromMs && replicas !== earlier[at - 1]?.replicas,
    );
    const last = earlier.at(-1);
    const cells = [
      fromMs / 1_000,
      pages.length,
      ...outcomes.map((outcome) => byOutcome.get(outcome)?.length ?? 0),
      times === undefined ? '' : Math.round(percentile(times, 0.95)),
      last?.replicas ?? '',
      last?.ready ?? '',
    ];
    lines.push(line(cells, (change ?? last)?.message ?? ''));
  }
  return lines;
}

function cellsOf(figure: Figure, values: readonly number[], baseline: readonly number[]): string[] {
  if (values.length === 0) return ['', ''];
  const worst = figure.better === 'higher' ? Math.min(...values) : Math.max(...values);
  const shown = values.length === 1 ? values : [median(values), worst];
  const hasPassed = passes(figure, values, baseline);
  const result = hasPassed === undefined ? '' : hasPassed ? 'pass' : 'FAIL';
  return [shown.map((value) => textOf(figure, value)).join(' / '), result];
}

/** Reports whether the runs meet the figure's bound. Returns undefined without a bound, or without enough runs to compare. */
function passes(
  { bound, better }: Figure,
  values: readonly number[],
  baseline: readonly number[],
): boolean | undefined {
  const isAsGood = (a: number, b: number) => (better === 'higher' ? a >= b : a <= b);
  if (bound === undefined) return undefined;
  if (typeof bound === 'number') return isAsGood(median(values), bound);
  if (bound === 'range') {
    if (values.length < 2 || baseline.length < 2) return undefined;
    return values.some((value) => baseline.some((other) => isAsGood(value, other)));
  }
  if (baseline.length === 0) return undefined;
  return isAsGood(median(values), bound.ofBaseline * median(baseline));
}

function boundOf({ bound, better, unit }: Figure): string {
  if (bound === undefined) return '';
  if (bound === 'range') return "within the baseline's range";
  const limit =
    typeof bound === 'number' ? `${bound}${unit}` : `${bound.ofBaseline * 100}% of the baseline`;
  return `${better === 'higher' ? 'at least' : 'at most'} ${limit}`;
}

/** Rounds toward the worse value, so that a figure that fails never looks like its bound. */
function textOf({ unit, better }: Figure, value: number): string {
  const scale = unit === '' ? 100 : 10;
  const round = better === 'higher' ? Math.floor : Math.ceil;
  return `${round(Number((value * scale).toFixed(6))) / scale}${unit}`;
}

function disturbanceOf(busy: number, lateMs: number): string {
  return `machine ${Math.round(busy * 100)}% busy, generator ${Math.round(lateMs)} ms late`;
}

import { type Scenario, WORK_MS } from './scenarios.ts';
import type { Outcome, Visit } from './visitors.ts';

/** The visitors of the burst's first seconds do not count toward the served share. */
const REACTION_MS = 20_000;
const GOOD_SHARE = 0.9;
/** The served share is computed over windows of this length, which is also the length of a timeline's row. */
const WINDOW_MS = 5_000;
/** The percentile that a latency target applies to by default. */
const PERCENTILE = 0.95;
const MAX_NEED_RATIO = 1.5;

/** The autoscaler's state at a time that is relative to the start of the burst. */
export type Reading = Readonly<{ atMs: number; replicas: number; ready: number; reason: string }>;
export type Run = Readonly<{
  scenario: Scenario;
  visits: readonly Visit[];
  readings: readonly Reading[];
}>;

/** Returns the lines of a Markdown table with one row per run. README.md explains the columns. */
export function summaryOf(runs: readonly Run[], targetMs: number): string[] {
  const titles = [
    'scenario',
    'visitors per second',
    'served after 20 s',
    `within ${targetMs} ms`,
    '90% served from',
    'worst 5 s afterwards',
    'peak count',
    'final count',
    'need',
    'final to need',
    `at most ${MAX_NEED_RATIO} times the need from`,
    'last change',
  ];
  const rows = runs.map((run) => rowOf(run, targetMs));
  return [titles, titles.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`);
}

function rowOf({ scenario, visits, readings }: Run, targetMs: number): (string | number)[] {
  const endMs = scenario.seconds * 1_000;
  const counted = arrivedIn(visits, REACTION_MS, endMs);
  const fast = counted.filter(({ outcome, tookMs }) => outcome === 'served' && tookMs <= targetMs);
  const shares = Array.from({ length: (endMs - WINDOW_MS) / 1_000 + 1 }, (_, second) =>
    servedShare(arrivedIn(visits, second * 1_000, second * 1_000 + WINDOW_MS)),
  );
  const recoveredS = shares.findIndex((share) => share >= GOOD_SHARE);
  const during = readings.filter(({ atMs }) => atMs >= 0 && atMs <= endMs);
  const final = during.at(-1)?.replicas ?? 0;
  const need = neededTasks(arrivedIn(visits, 0, endMs), targetMs);
  const holdsFrom = (holds: (replicas: number) => boolean) => {
    const reading = during[during.findLastIndex(({ replicas }) => !holds(replicas)) + 1];
    return reading === undefined ? 'never' : `${Math.round(reading.atMs / 1_000)} s`;
  };
  return [
    scenario.name,
    `${scenario.steadyRate} to ${scenario.rate}`,
    percent(servedShare(counted)),
    percent(fast.length / counted.length),
    recoveredS < 0 ? 'never' : `${recoveredS} s`,
    recoveredS < 0 ? '' : percent(Math.min(...shares.slice(recoveredS))),
    Math.max(...during.map(({ replicas }) => replicas)),
    final,
    need,
    (final / need).toFixed(2),
    holdsFrom((replicas) => replicas <= MAX_NEED_RATIO * need),
    holdsFrom((replicas) => replicas === final),
  ];
}

/** Returns a line per window, with the visitors who arrived in it and the autoscaler's state at its end. */
export function timelineOf({ scenario, visits, readings }: Run): string[] {
  const outcomes: readonly Outcome[] = ['served', 'abandoned', 'rejected', 'failed'];
  const titles = ['second', 'count', 'ready', ...outcomes, 'p95 ms'];
  const line = (cells: readonly (string | number)[], reason: string) =>
    [...cells.map((cell, at) => String(cell).padStart(titles[at]?.length ?? 0)), reason].join('  ');
  const lines = [line(titles, 'reason')];
  const firstMs = Math.floor((visits[0]?.atMs ?? 0) / WINDOW_MS) * WINDOW_MS;
  for (let fromMs = firstMs; fromMs < scenario.seconds * 1_000; fromMs += WINDOW_MS) {
    const arrived = arrivedIn(visits, fromMs, fromMs + WINDOW_MS);
    const byOutcome = Map.groupBy(arrived, ({ outcome }) => outcome);
    const times = (byOutcome.get('served') ?? []).map(({ tookMs }) => tookMs).sort((a, b) => a - b);
    const earlier = readings.filter(({ atMs }) => atMs < fromMs + WINDOW_MS);
    // A change of the count says more than the reason for keeping the count afterwards.
    const change = earlier.findLast(
      ({ atMs, replicas }, at) => atMs >= fromMs && replicas !== earlier[at - 1]?.replicas,
    );
    const last = earlier.at(-1);
    const cells = [
      fromMs / 1_000,
      last?.replicas ?? '',
      last?.ready ?? '',
      ...outcomes.map((outcome) => byOutcome.get(outcome)?.length ?? 0),
      times[Math.floor(PERCENTILE * times.length)]?.toFixed(0) ?? '',
    ];
    lines.push(line(cells, (change ?? last)?.reason ?? ''));
  }
  return lines;
}

/** Returns the smallest number of tasks that would have met the target, without any delay in the network or the proxies. */
function neededTasks(visits: readonly Visit[], targetMs: number): number {
  for (let tasks = 1; tasks < visits.length; tasks++) {
    const fast = latenciesWith(visits, tasks).filter((ms) => ms <= targetMs);
    if (fast.length >= PERCENTILE * visits.length) return tasks;
  }
  return visits.length;
}

/** Replays the visits. Like HAProxy, each proxy takes turns among the tasks that have the fewest of its own requests. */
function latenciesWith(visits: readonly Visit[], tasks: number): number[] {
  const freeAtMs = new Array<number>(tasks).fill(0);
  const turns = new Map<string, { task: number; endsMs: number[] }[]>();
  return visits.map(({ atMs, proxy }) => {
    const turn = turns.get(proxy) ?? freeAtMs.map((_, task) => ({ task, endsMs: [] as number[] }));
    for (const one of turn) one.endsMs = one.endsMs.filter((endMs) => endMs > atMs);
    const next = turn.reduce((a, b) => (b.endsMs.length < a.endsMs.length ? b : a));
    const doneMs = Math.max(atMs, freeAtMs[next.task] ?? 0) + WORK_MS;
    freeAtMs[next.task] = doneMs;
    next.endsMs.push(doneMs);
    turns.set(proxy, [...turn.filter((one) => one !== next), next]);
    return doneMs - atMs;
  });
}

function arrivedIn(visits: readonly Visit[], fromMs: number, toMs: number): Visit[] {
  return visits.filter(({ atMs }) => atMs >= fromMs && atMs < toMs);
}

function servedShare(visits: readonly Visit[]): number {
  return visits.filter(({ outcome }) => outcome === 'served').length / visits.length;
}

function percent(share: number): string {
  return `${(share * 100).toFixed(1)}%`;
}

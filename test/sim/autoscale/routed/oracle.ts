import { type Run, type Second, summarize } from './closed-loop.ts';
import { type Drawn, LOAD } from './draw.ts';

/** The load is served if this share of the visitors gets a response. */
const SERVED = 0.9;
const NOBODY = 0.02;
/** The time in which the autoscaler must have served the load or reported why not, apart from the start of tasks. */
const REACTION_SECONDS = 120;
const WINDOW_SECONDS = 60;

export type Violation = Readonly<{
  rule:
    | 'unexplained'
    | 'untrue'
    | 'nobody'
    | 'shrinks'
    | 'steady'
    | 'surplus'
    | 'rented'
    | 'remains';
  detail: string;
}>;

/** Compares a run with what really happened to the visitors, and with the facts that the autoscaler cannot see. */
export function violationsOf(drawn: Drawn, run: Run): Violation[] {
  const checks = [unserved, nobody, shrinks, falselySteady, surplus, rentedForOneClient, remaining];
  return checks.flatMap((check) => check(drawn, run) ?? []);
}

/** In each minute, the load is served, or an overload is recorded whose reason is true. */
function unserved(drawn: Drawn, run: Run): Violation | undefined {
  const startSeconds = Math.ceil((drawn.scenario.startMs ?? 0) / 1000);
  const first = LOAD.from + REACTION_SECONDS + 4 * startSeconds;
  for (let from = first; from + WINDOW_SECONDS <= LOAD.to; from += WINDOW_SECONDS) {
    const { servedShare } = summarize(run, from, from + WINDOW_SECONDS);
    const minute = run.seconds.slice(from, from + WINDOW_SECONDS);
    // A scale-down that went too far is corrected within a minute, which is less than the delay of the problem.
    const badSeconds = minute.filter(
      ({ served, lost }) => lost > (1 - SERVED) * (served + lost),
    ).length;
    if (servedShare >= SERVED || badSeconds < 0.75 * WINDOW_SECONDS) continue;
    const detail = `${Math.round(100 * servedShare)} % were served from second ${from}`;
    const reported = minute.filter(({ overload }) => overload !== undefined);
    if (reported.length < WINDOW_SECONDS / 4) return { rule: 'unexplained', detail };
    const untrue = reported.filter((second) => !isTrue(drawn, second));
    if (untrue.length > reported.length / 2)
      return { rule: 'untrue', detail: `${detail}, and the reason was ${untrue[0]?.overload}` };
  }
  return undefined;
}

/** With a queue, an overload still serves someone in each minute. */
function nobody({ scenario, metric, load }: Drawn, run: Run): Violation | undefined {
  if (scenario.lacksQueue || load.isInMaintenance || !isRouted(metric)) return undefined;
  for (let from = LOAD.from + REACTION_SECONDS; from < LOAD.to; from += WINDOW_SECONDS) {
    const { servedShare } = summarize(run, from, from + WINDOW_SECONDS);
    if (servedShare < NOBODY) return { rule: 'nobody', detail: `from second ${from}` };
  }
  return undefined;
}

/** The count does not fall while visitors arrive and none gets a response. */
function shrinks({ metric, load }: Drawn, { seconds }: Run): Violation | undefined {
  if (load.isInMaintenance || !isRouted(metric)) return undefined;
  const at = seconds.findIndex(({ replicas }, second) => {
    if (second < LOAD.from || replicas >= (seconds[second - 1]?.replicas ?? 0)) return false;
    return seconds.slice(second - 20, second).every(({ served, lost }) => served === 0 && lost > 0);
  });
  return at < 0 ? undefined : { rule: 'shrinks', detail: `in second ${at}` };
}

const isRouted = (metric: Drawn['metric']) => metric === 'latency' || metric === 'concurrency';

function isTrue({ scenario, max, isLimited }: Drawn, { overload, replicas }: Second): boolean {
  if (overload === 'no-help') return isLimited;
  if (overload === 'no-room') return replicas > (scenario.room ?? Infinity);
  return overload === 'at-max' && replicas === max;
}

/** A service that scales on its route is never called steady while most of its visitors fail. */
function falselySteady({ metric }: Drawn, run: Run): Violation | undefined {
  if (!isRouted(metric)) return undefined;
  const at = run.seconds.findIndex(({ message }, second) => {
    if (second < 20 || !message.startsWith('steady')) return false;
    return run.seconds.slice(second - 20, second).every(({ served, lost }) => lost > served);
  });
  return at < 0
    ? undefined
    : { rule: 'steady', detail: `in second ${at}: ${run.seconds[at]?.message}` };
}

/** No tasks last that the load does not need, and a service without load never reaches its maximum. */
function surplus(
  { scenario, load, saturated, min, max, metric, isLimited }: Drawn,
  run: Run,
): Violation | undefined {
  const peak = summarize(run).max;
  const isIdle = saturated === 0 && !load.waiting && !load.flood;
  if (isIdle && peak === max && metric !== 'memory')
    return { rule: 'surplus', detail: `an idle service reached ${peak} tasks` };
  // Long requests unbalance a least-connections proxy, so more tasks do help a load beside them.
  const { rate = 0, waitMs = 0, patienceMs = Infinity } = load.waiting ?? {};
  const waiting =
    (rate * Math.min(waitMs, patienceMs) +
      (load.flood ? load.flood.rate * load.flood.patienceMs : 0)) /
    1000;
  const repeated = isLimited ? 1 + (load.retries ?? 0) : 1;
  // If the load begins during a trial, its traffic justifies one step that lasts until the next probe.
  const spare = metric === 'memory' ? 3 : 2;
  const allowed = Math.max(
    min,
    2.5 * saturated * repeated + spare + (saturated > 0.3 ? waiting : 0),
  );
  const lowest = Math.min(scenario.room ?? Infinity, summarize(run, LOAD.to - 240, LOAD.to).min);
  // Held requests can take a concurrency target to the maximum before any task has run, so that no baseline exists.
  const isExcused =
    metric === 'concurrency' && isLimited && (lowest < max || scenario.replicas === 0);
  if (lowest <= allowed || isExcused) return undefined;
  return {
    rule: 'surplus',
    detail: `${lowest} tasks stayed for a load that saturates ${saturated.toFixed(1)}`,
  };
}

/** Node autoscaling sees no demand if only one client's abandoned requests miss the target. */
function rentedForOneClient({ load, saturated }: Drawn, run: Run): Violation | undefined {
  if (
    !load.flood ||
    load.waiting ||
    load.coldMs ||
    load.queueLimit !== undefined ||
    saturated > 0.25
  )
    return undefined;
  const at = run.seconds.findIndex(({ wantsNode }, second) => wantsNode && second > LOAD.from);
  return at < 0
    ? undefined
    : { rule: 'rented', detail: `a task waited for a node in second ${at}` };
}

/** After the load, the count returns to the minimum. Only a footprint above the target is still reported. */
function remaining({ min, metric }: Drawn, run: Run): Violation | undefined {
  if (metric === 'memory') return undefined;
  const last = run.seconds.at(-1);
  if (last?.replicas === min && last.overload === undefined) return undefined;
  return { rule: 'remains', detail: `${last?.replicas} tasks at the end: ${last?.message}` };
}

import type { Settings } from '../../../../shared/model/autoscale/settings.ts';
import { SeededRandom } from '../../random.ts';
import type { Scenario } from './closed-loop.ts';
import type { Conditions } from './conditions.ts';

/** The load lasts from `LOAD.from` to `LOAD.to`, in seconds. Before, the service is idle or lightly loaded. */
export const LOAD = { from: 90, to: 690 } as const;
/** Time for the held requests and long polls to end, for a last trial, and for the cooldown before zero. */
const QUIET_SECONDS = 480;
const MIB = 2 ** 20;

/** A random scenario, with the facts about it that the autoscaler cannot see. */
export type Drawn = Readonly<{
  scenario: Scenario;
  metric: 'latency' | 'concurrency' | 'cpu' | 'memory';
  min: number;
  max: number;
  /** The conditions during the load. */
  load: Conditions;
  /** The number of tasks that the visitors would saturate. */
  saturated: number;
  /** True if something that all tasks share cannot serve the visitors. */
  isLimited: boolean;
}>;

/** Draws an application, its settings and the behavior of its clients. */
export function draw(seed: number, lacksQueue = false): Drawn {
  const random = new SeededRandom(seed * 7919 + 1);
  const chance = (share: number) => random.next() < share;
  const pick = <T>(...options: T[]) => options[Math.floor(random.next() * options.length)] as T;
  const between = (low: number, high: number) => low * (high / low) ** random.next();

  const metric = pick<Drawn['metric']>(
    'latency',
    'latency',
    'latency',
    'latency',
    'concurrency',
    'cpu',
    'cpu',
    'memory',
  );
  const isRouted = metric === 'latency' || metric === 'concurrency';
  const workers = pick(1, 1, 1, 2, 4);
  const cpuMs = between(40, 150) * Math.sqrt(workers);
  const isUniform = chance(0.5);
  const taskRate = (1000 * workers) / cpuMs;
  const max = pick(6, 12, 20, 20);
  const min = isRouted ? pick(0, 0, 1, 2) : pick(1, 2);
  const isIdle = metric === 'memory' ? chance(0.5) : chance(metric === 'cpu' ? 0.3 : 0.05);
  const wanted =
    chance(0.2) || metric === 'memory' ? between(0.1, 0.5) : between(1.2, Math.min(10, 1.3 * max));
  const saturated = isIdle ? 0 : wanted;
  const rate = saturated * taskRate;
  const fault =
    isRouted && saturated > 2 ? pick('', '', '', '', '', 'database', 'host', 'maintenance') : '';
  const share = pick(between(0.4, 0.8), between(1.5, 3));
  const application: Partial<Conditions> = {
    workers,
    isUniform,
    clients: 20_000,
    timeoutMs: 60_000,
    ...(chance(0.25) && { queueLimit: pick(1, 2, 10) * workers }),
    ...(chance(0.15) && { errorShare: between(0.01, 0.6) }),
    ...(chance(0.15) && { coldMs: between(1_000, 8_000) }),
    ...(fault === 'database' && { databaseRate: rate * share }),
    ...(fault === 'host' && { hostCores: saturated * workers * share }),
    ...(chance(0.8) && { patienceMs: pick(2_000, 5_000, between(2_000, 30_000)) }),
    ...(chance(0.3) && { retries: pick(1, 2) }),
  };
  // A concurrency target counts long connections by its definition, so only latency has to ignore them.
  const extra = (part: number) => metric === 'latency' && chance(part);
  const slowEndpoint = { rate: between(0.1, 1), waitMs: between(1_000, 5_000) };
  const longPolls = { rate: between(0.1, 0.5), waitMs: 30_000, patienceMs: pick(Infinity, 20_000) };
  const load: Conditions = {
    ...application,
    cpuMs,
    rate,
    isInMaintenance: fault === 'maintenance',
    ...(extra(0.3) && { waiting: pick<Conditions['waiting'] & {}>(slowEndpoint, longPolls) }),
    ...(extra(0.15) && { webSockets: Math.round(between(5, 500)) }),
    ...(extra(0.15) && { flood: { rate: between(2, 30), patienceMs: pick(50, 1_500, 3_000) } }),
  };
  const before = {
    ...application,
    cpuMs,
    rate: isIdle || chance(0.4) ? 0 : Math.min(rate, 0.3 * taskRate),
  };
  const after = { ...application, cpuMs, rate: 0 };
  const target: Settings = {
    latency: `${Math.round(cpuMs * (isUniform ? between(2.5, 6) : between(6, 10)))}ms`,
    concurrency: String(workers),
    cpu: '70%',
    memory: '100MiB',
  };
  const proxies = seed % 3 === 0 && { proxies: 3 };
  const scenario: Scenario = {
    settings: { min: String(min), max: String(max), [metric]: target[metric] as string },
    seconds: LOAD.to + QUIET_SECONDS,
    lacksQueue,
    replicas: Math.max(min, before.rate > 0 ? 1 : 0),
    startMs: between(1_000, 20_000),
    at: (second) => ({
      ...(second < LOAD.from ? before : second < LOAD.to ? load : after),
      ...proxies,
    }),
    footprint: {
      startupMs: chance(0.6) ? between(10_000, 60_000) : 0,
      memoryBytes: between(60, 250) * MIB,
      settleMs: between(1_000, 60_000),
    },
    ...(chance(0.15) && { room: Math.max(min, pick(1, 3, 8)) }),
    ...(chance(0.15) && { leaderTerm: Math.round(between(100, 400)), lastElection: LOAD.to }),
  };
  const isLimited = fault === 'maintenance' || (fault !== '' && share < 1);
  return { scenario, metric, min, max, load, saturated, isLimited };
}

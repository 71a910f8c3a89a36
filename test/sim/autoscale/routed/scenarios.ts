import type { Scenario } from './closed-loop.ts';
import type { Conditions } from './conditions.ts';

const LATENCY = { latency: '200ms' };
const CONCURRENCY = { concurrency: '4' };
/** A replica handles 50 requests per second. */
const cpuMs = 20;

const step: Scenario = {
  settings: LATENCY,
  seconds: 1200,
  at: (second) => ({ cpuMs, rate: second < 60 ? 20 : second < 700 ? 400 : 100 }),
};

/** The database can feed three replicas. */
const database: Scenario = {
  settings: LATENCY,
  seconds: 1200,
  at: (second) => ({ cpuMs, databaseRate: 150, rate: second < 60 ? 20 : 300 }),
};

const slowDependency: Scenario = {
  settings: LATENCY,
  seconds: 1200,
  replicas: 3,
  at: (second) => ({ cpuMs, rate: 100, dependencyMs: second < 120 ? 20 : 600 }),
};

/** The dependency stops responding in second 150. In second 450, it completes all requests that still wait. */
function hang(conditions: Partial<Conditions>): Scenario {
  return {
    settings: LATENCY,
    seconds: 700,
    replicas: 6,
    at: (second) => ({
      cpuMs,
      rate: 200,
      clients: 100_000,
      dependencyMs: second >= 150 && second < 450 ? (450 - second) * 1000 : 0,
      ...conditions,
    }),
  };
}

/** The README's service, with a server that handles 10 requests per second. A burst lasts from second 60 to 660. */
function burst(base: number, rate: number, conditions: Partial<Conditions>): Scenario {
  return {
    settings: { min: '0', max: '20', ...LATENCY },
    seconds: 1100,
    replicas: base > 0 ? 1 : 0,
    startMs: 4_000,
    at: (second) => ({
      cpuMs: 100,
      isUniform: true,
      clients: 100_000,
      rate: second < 60 ? base : second < 660 ? rate : 0,
      ...conditions,
    }),
  };
}

export const SCENARIOS = {
  'burst from zero, patience 2 s': burst(0, 30, { patienceMs: 2_000 }),
  'burst from zero, patience 5 s': burst(0, 30, { patienceMs: 5_000 }),
  'burst from zero, retries': burst(0, 30, { patienceMs: 2_000, retries: 2 }),
  'burst from zero, large': burst(0, 120, { patienceMs: 2_000 }),
  'burst from zero, many workers': burst(0, 200, { patienceMs: 2_000, workers: 8 }),
  'burst from zero, rejections': burst(0, 30, { patienceMs: 5_000, queueLimit: 1 }),
  'burst from zero, three proxies': burst(0, 30, {
    patienceMs: 2_000,
    proxies: 3,
    dependencyMs: 3,
  }),
  'burst, patience 2 s': burst(5, 50, { patienceMs: 2_000 }),
  'burst, patience 5 s': burst(5, 50, { patienceMs: 5_000 }),
  'burst, large': burst(5, 120, { patienceMs: 5_000 }),
  'burst, rejections': burst(5, 50, { patienceMs: 5_000, queueLimit: 0 }),
  'collapse behind a load balancer': {
    ...burst(0, 100, { patienceMs: 2_000, hasOneAddress: true }),
    lacksQueue: true,
  },
  'burst beyond the maximum': burst(5, 300, { patienceMs: 2_000 }),
  'burst, saturated host': burst(5, 60, { patienceMs: 5_000, hostCores: 4 }),
  'burst beside long polls': burst(5, 50, {
    patienceMs: 5_000,
    waiting: { rate: 0.4, waitMs: 50_000, patienceMs: 10_000 },
  }),
  'long polls': burst(0, 0, { waiting: { rate: 2, waitMs: 50_000, patienceMs: 25_000 } }),
  'slow endpoint': burst(2, 2, { cpuMs: 10, waiting: { rate: 0.2, waitMs: 3_000 } }),
  'maintenance page': burst(5, 5, { isInMaintenance: true }),
  step,
  'step, slow start': { ...step, startMs: 45_000 },
  'step, cold tasks': { ...step, at: (second) => ({ ...step.at(second), coldMs: 10_000 }) },
  'step, new leaders': { ...step, leaderTerm: 47 },
  'step, sampled latency': { ...step, at: (second) => ({ ...step.at(second), sampling: 32 }) },
  'step, short timeout': {
    ...step,
    // The count falls a fifth at a time until the capacity is found, which can take ten minutes.
    seconds: 900,
    at: (second) => ({ ...step.at(Math.min(second, 100)), timeoutMs: 500 }),
  },
  'a dependency hangs': {
    settings: LATENCY,
    seconds: 700,
    replicas: 8,
    at: (second) => ({
      cpuMs,
      rate: 200,
      clients: 20_000,
      timeoutMs: 60_000,
      dependencyMs: second >= 30 && second < 500 ? 600_000 : 0,
    }),
  },
  'hang, no timeout': hang({}),
  'hang, known limit': { ...hang({}), replicas: 1 },
  'hang, few clients': hang({ clients: 16 }),
  'hang, open WebSockets': hang({ webSockets: 500 }),
  'hang, new leaders': { ...hang({ clients: 500 }), leaderTerm: 47 },
  'hang, short window': { ...hang({}), settings: { ...LATENCY, 'down.stabilize': '10s' } },
  'hang, long timeout': hang({ timeoutMs: 120_000 }),
  'hang, long timeout, few clients': hang({ timeoutMs: 120_000, clients: 100 }),
  'hang, default timeout': hang({ timeoutMs: 60_000 }),
  'hang, short timeout': hang({ timeoutMs: 5_000 }),
  'hang, ends during a trial': hang({ timeoutMs: 280_000 }),
  'load stops, open WebSockets': {
    settings: LATENCY,
    seconds: 300,
    replicas: 6,
    at: (second) => ({ cpuMs, rate: second < 100 ? 200 : 1e-9, webSockets: 500 }),
  },
  'cold start from zero': {
    settings: { ...LATENCY, min: '0' },
    seconds: 2600,
    replicas: 0,
    at: (second) => ({
      cpuMs,
      // The open connection stands for the held request.
      webSockets: second >= 2000 && second < 2003 ? 1 : 0,
      rate: second >= 2003 && second < 2008 ? 5 : 1e-9,
      dependencyMs: 600,
    }),
  },
  'a fixed number of clients': {
    settings: LATENCY,
    seconds: 300,
    at: () => ({ cpuMs: 40, rate: 2000, clients: 16, sampling: 4 }),
  },
  ramp: {
    settings: LATENCY,
    seconds: 1800,
    at: (second) => ({ cpuMs, rate: 20 + 0.4 * Math.min(second, 1800 - second) }),
  },
  'too many replicas': {
    settings: LATENCY,
    seconds: 1800,
    replicas: 20,
    at: () => ({ cpuMs, rate: 150 }),
  },
  'too many replicas, waiting on I/O': {
    settings: LATENCY,
    seconds: 2400,
    replicas: 12,
    at: () => ({ cpuMs: 10, dependencyMs: 60, rate: 250 }),
  },
  'too many replicas, three proxies': {
    settings: LATENCY,
    seconds: 1800,
    replicas: 12,
    at: () => ({ cpuMs: 100, isUniform: true, dependencyMs: 3, rate: 30, proxies: 3 }),
  },
  'too many replicas, twenty proxies': {
    settings: LATENCY,
    seconds: 1800,
    replicas: 20,
    at: () => ({ cpuMs: 100, isUniform: true, dependencyMs: 3, rate: 30, proxies: 20 }),
  },
  'low traffic': {
    settings: LATENCY,
    seconds: 1800,
    replicas: 3,
    at: () => ({ cpuMs: 60, rate: 0.2 }),
  },
  'target below the base latency': {
    settings: LATENCY,
    seconds: 1200,
    at: () => ({ cpuMs, dependencyMs: 400, rate: 0.5 }),
  },
  'brief outage of a dependency': {
    settings: LATENCY,
    seconds: 1500,
    at: (second) => ({
      cpuMs: 5,
      rate: 50,
      dependencyMs: second >= 120 && second < 128 ? 900 : 60,
    }),
  },
  database,
  'step, low maximum': { ...step, settings: { ...LATENCY, max: '6' } },
  'database, sampled latency': {
    ...database,
    at: (second) => ({ ...database.at(second), sampling: 32 }),
  },
  'database, new leaders': { ...database, leaderTerm: 47 },
  'database is upgraded': {
    ...database,
    at: (second) => ({ ...database.at(second), databaseRate: second < 250 ? 150 : 1000 }),
  },
  'database lacks connections': {
    settings: LATENCY,
    seconds: 600,
    replicas: 3,
    at: (second) => ({ cpuMs, databaseClients: 4, rate: second < 60 ? 100 : 210 }),
  },
  'slow pages': {
    settings: LATENCY,
    seconds: 900,
    at: (second) => ({ cpuMs: 500, isUniform: true, proxies: 3, rate: second < 60 ? 0.5 : 6 }),
  },
  'step, no queue': { ...step, lacksQueue: true },
  'burst, no queue': { ...burst(5, 50, { patienceMs: 2_000 }), lacksQueue: true },
  'step, explicit rate policy': {
    ...step,
    settings: { ...LATENCY, 'up.policies': '2/10s' },
    seconds: 120,
  },
  'slow dependency': slowDependency,
  'slow dependency, then more load': {
    ...slowDependency,
    at: (second) => ({ ...slowDependency.at(second), rate: second < 400 ? 100 : 300 }),
  },
  'concurrency: step': { ...step, settings: CONCURRENCY },
  'concurrency: step, waiting on I/O': {
    settings: CONCURRENCY,
    seconds: 600,
    at: (second) => ({ cpuMs: 1, dependencyMs: 500, rate: second < 60 ? 5 : 80 }),
  },
  'concurrency: WebSockets': {
    settings: CONCURRENCY,
    seconds: 600,
    at: (second) => ({ cpuMs, rate: 5, webSockets: second < 60 ? 0 : 39 }),
  },
  'concurrency: database': { ...database, settings: CONCURRENCY },
  'concurrency: slow dependency': { ...slowDependency, settings: CONCURRENCY },
} satisfies Record<string, Scenario>;

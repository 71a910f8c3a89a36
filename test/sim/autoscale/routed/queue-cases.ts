// Bursts, overloads and harmless loads for each kind of server, with the figures that the queue should reach.
import { SeededRandom } from '../../random.ts';
import { runScenario, summarize } from './closed-loop.ts';
import type { Conditions } from './conditions.ts';
import { ASYNCHRONOUS, capacityOf, SERVERS, type Server } from './servers.ts';
import { QueueingService } from './service.ts';

/** Each figure passes if it is at least its bound. */
export type Figures = Record<string, Readonly<{ value: number; bound: number }>>;
type Case = (server: Server, seed: number) => Figures;
type Load = (second: number) => Conditions;

/** The time in which the last visitors are served or leave. */
const TAIL_S = 12;
const CHANGE_AT = 60;
const SLOW = { dependencyMs: 3000 };

const randomOf = (seed: number) => new SeededRandom(seed * 7919);

/** Odd seeds send 90% of the requests to one of the three proxies. */
const proxiesOf = (seed: number) => ({
  proxies: 3,
  clients: Infinity,
  timeoutMs: 60_000,
  ...(seed % 2 === 1 && { firstShare: 0.9 }),
});

function runFixed(seed: number, tasks: number, seconds: number, at: Load, hasQueue = true) {
  const service = new QueueingService(new SeededRandom(seed), hasQueue);
  service.scale(tasks, () => 0);
  const observed = Array.from({ length: seconds + TAIL_S }, (_, second) => {
    const end = second >= seconds && { rate: 0 };
    return service.run(second * 1000, { ...proxiesOf(seed), ...at(second), ...end });
  });
  return { observed, servedOf: (from: number, to: number) => service.servedOf(from, to) };
}

/**
 * 1.5 to 5 times the capacity for a minute, with 2 to 10 s of patience. With `rampS`, the load rises gradually.
 * During the overload, a page needs `cost` times the work.
 */
const overload =
  (beside: Partial<Conditions>, rampS = 0, cost = 1): Case =>
  (server, seed) => {
    const random = randomOf(seed);
    const tasks = 1 + Math.floor(3 * random.next());
    const capacity = capacityOf(server) * tasks;
    const low = 0.3 + 0.45 * random.next();
    const high = rampS > 0 ? 1.5 : 1.5 + 3.5 * random.next();
    const patienceMs = [2000, 2000, 3000, 5000, 10_000][Math.floor(5 * random.next())] ?? 0;
    const [from, to] = [40 + rampS, 100 + rampS];
    const loadAt = (second: number) =>
      second < 40 ? low : second < to ? Math.min(high, low + (high * (second - 39)) / rampS) : 0.5;
    const { observed, servedOf } = runFixed(seed, tasks, to + 20, (second) => ({
      ...server,
      ...beside,
      patienceMs,
      cpuMs: server.cpuMs * (second >= from && second < to ? cost : 1),
      rate: capacity * loadAt(second),
    }));
    const served = observed.slice(from + 10, to).reduce((sum, each) => sum + each.served, 0);
    const bound = beside.pollers && server.sharesCpu ? 0.7 : 0.85;
    return {
      'of the capacity': { value: (cost * served) / (to - from - 10) / capacity, bound },
      afterwards: { value: servedOf(to + 5, to + 20), bound: 0.99 },
    };
  };

/** 2.5 times the capacity of one task after an idle period. Each proxy sees only a few requests per second. */
const afterIdle: Case = (server, seed) => {
  const capacity = capacityOf(server);
  const rates = [2.5, 0, 0, 0, 2.5].map((load) => load * capacity);
  const { observed } = runFixed(2 * seed, 1, 225, (second) => ({
    ...server,
    patienceMs: 3000,
    rate: rates[Math.floor(second / 45)] ?? 0,
  }));
  const served = observed.slice(190, 225).reduce((sum, each) => sum + each.served, 0);
  return { 'of the capacity': { value: served / 35 / capacity, bound: 0.85 } };
};

/** Five times the capacity of one task, which is slow for 2 s while it works off the first backlog. The worst of several routes counts. */
const withStall: Case = (server, seed) => {
  const capacity = capacityOf(server);
  const shares = Array.from({ length: 4 }, (_, route) => {
    const { observed } = runFixed(2 * (4 * seed + route), 1, 80, (second) => ({
      ...server,
      cpuMs: server.cpuMs * (second === 22 || second === 23 ? 4 : 1),
      patienceMs: 10_000,
      rate: capacity * (second < 20 ? 0.4 : 5),
    }));
    return observed.slice(30, 80).reduce((sum, each) => sum + each.served, 0) / 50 / capacity;
  });
  return { 'of the capacity': { value: Math.min(...shares), bound: 0.85 } };
};

/** Many tasks share a database that can serve half of a burst. */
const behindDatabase: Case = (server, seed) => {
  const random = randomOf(seed);
  const tasks = 5 + Math.floor(16 * random.next());
  const databaseRate = 10 + 20 * random.next();
  const patienceMs = [2000, 5000, 20_000, Infinity][Math.floor(4 * random.next())] ?? 0;
  const { observed } = runFixed(seed, tasks, 280, (second) => ({
    ...server,
    databaseRate,
    patienceMs,
    rate: databaseRate * (second < 40 ? 0.3 : 2),
  }));
  const served = observed.slice(50, 280).reduce((sum, each) => sum + each.served, 0);
  return { 'of the capacity': { value: served / 230 / databaseRate, bound: 0.85 } };
};

/**
 * A dependency slows down 20 s after a route's first visitors, who arrive in groups. Without a queue, all are served.
 * The worst of several routes counts.
 */
const onNewRoute: Case = (server, seed) => {
  const [routes, from, to] = [10, 20, 30];
  const at: Load = (second) => ({
    ...server,
    rate: 30,
    clump: 30,
    filesPerPage: 0,
    patienceMs: 5000,
    ...(second >= from && SLOW),
  });
  const shares = Array.from({ length: routes }, (_, route) =>
    runFixed(2 * (routes * seed + route), 1, to, at).servedOf(from, to),
  );
  return { 'of the worst route': { value: Math.min(...shares), bound: 0.95 } };
};

/**
 * A dependency slows down at the start of a tenfold burst. Without a queue, all are served. `phase` counts its cycles.
 * Every other pair of seeds autoscales.
 */
const dependencyInBurst =
  (dependency: (phase: number) => Partial<Conditions>): Case =>
  (server, seed) => {
    const random = randomOf(seed);
    const [rate, periodS, start] = [3 * 10 ** random.next(), 6 + 24 * random.next(), random.next()];
    const [from, to] = [CHANGE_AT, 2 * CHANGE_AT];
    const at: Load = (second) => ({
      ...server,
      ...proxiesOf(seed),
      patienceMs: 5000,
      rate: second < from ? rate : 10 * rate,
      ...(second >= from && dependency(start + (second - from) / periodS)),
    });
    const settings = { latency: '500ms', max: '20' };
    const { servedOf } =
      seed % 4 < 2
        ? runFixed(seed, 2, to, at)
        : runScenario({ settings, seconds: to + TAIL_S, at }, seed);
    return { served: { value: servedOf(from, to), bound: 0.95 } };
  };

/** Compares the visitors who are served after `CHANGE_AT` with those of a route without a queue. */
const harmless =
  (change: (rate: number) => Partial<Conditions>, bound: number, always = {}, quietS = 0): Case =>
  (server, seed) => {
    const draw = randomOf(seed).next();
    const rate = server === ASYNCHRONOUS ? 3 * 40 ** draw : capacityOf(server) * (0.6 + 0.9 * draw);
    const at: Load = (second) => ({
      ...server,
      ...always,
      patienceMs: 5000,
      rate: second < quietS ? rate / 20 : rate,
      ...(second >= CHANGE_AT && change(rate)),
    });
    const [queued = 0, plain = 1] = [true, false].map((hasQueue) =>
      runFixed(seed, 2, 2 * CHANGE_AT, at, hasQueue).servedOf(CHANGE_AT, 2 * CHANGE_AT),
    );
    return { 'of those without a queue': { value: queued / plain, bound } };
  };

/** Ten times the load for a minute, with 5 s of patience. Visitors count from second `from`. */
const burst =
  (replicas: 0 | 1, startMs: number, from: number): Case =>
  (server, seed) => {
    const draw = randomOf(seed).next();
    const capacity = capacityOf(server);
    const rate = server === ASYNCHRONOUS ? 50 + 200 * draw : capacity * (2 + 3 * draw);
    const latency = `${Math.round(5 * (server.cpuMs + (server.dependencyMs ?? 0)))}ms`;
    const at: Load = (second) => ({
      ...server,
      ...proxiesOf(seed),
      patienceMs: 5000,
      rate: second < 30 ? (replicas * rate) / 10 : rate,
    });
    const settings = { min: '0', latency };
    const run = runScenario({ settings, seconds: 96, replicas, startMs, at }, seed);
    const need = Math.ceil(rate / capacity / 0.75);
    return {
      served: { value: run.servedOf(30 + from, 90), bound: replicas ? 0.99 : 0.95 },
      'need to highest count': { value: need / summarize(run).max, bound: 1 / (3 - replicas) },
    };
  };

const forAll = (run: Case) => ({ run, servers: SERVERS as Record<string, Server> });
const forAsynchronous = (run: Case) => ({ run, servers: { asynchronous: ASYNCHRONOUS } });

export const QUEUE_CASES: Record<string, ReturnType<typeof forAll>> = {
  burst: forAll(burst(1, 1000, 0)),
  'burst, slow start': forAll(burst(1, 12_000, 22)),
  'burst from zero': forAll(burst(0, 1000, 0)),
  'burst from zero, slow start': forAll(burst(0, 12_000, 28)),
  overload: forAll(overload({})),
  'overload beside WebSockets': forAll(overload({ webSockets: 100 })),
  'overload beside long polls': forAll(overload({ pollers: 100 })),
  'overload after an idle period': {
    run: afterIdle,
    servers: { small: { cpuMs: 200, isUniform: true } },
  },
  'overload with a stall': {
    run: withStall,
    servers: { 'one worker': { cpuMs: 80, isUniform: true, filesPerPage: 2 } },
  },
  'overload of a database': {
    run: behindDatabase,
    servers: { 'two workers': { cpuMs: 150, workers: 2 }, asynchronous: ASYNCHRONOUS },
  },
  'overload by slower pages': forAll(overload({}, 0, 3)),
  'gradual overload': forAll(overload({}, 200)),
  'normal load': forAll(harmless(() => ({}), 1)),
  'clients reconnect at once': forAll(harmless(() => ({ webSockets: 100, pollers: 100 }), 0.95)),
  'one client abandons requests': forAll(
    harmless(() => ({ flood: { rate: 20, patienceMs: 3000 } }), 0.95),
  ),
  'burst that one task serves': forAsynchronous(harmless((rate) => ({ rate: 10 * rate }), 1)),
  'burst of slow pages': forAsynchronous(harmless((rate) => ({ rate: 10 * rate }), 0.99, SLOW)),
  'slow dependency': forAsynchronous(harmless(() => SLOW, 0.95)),
  'slow dependency, visitors in groups': forAsynchronous(harmless(() => SLOW, 0.95, { clump: 10 })),
  'slow dependency after a quiet time': forAsynchronous(harmless(() => SLOW, 0.95, {}, 45)),
  'slow dependency after a quiet time, in groups': forAsynchronous(
    harmless(() => SLOW, 0.95, { clump: 15 }, 40),
  ),
  'slow dependency on a new route, in groups': forAsynchronous(onNewRoute),
  'dependency in a burst, slow': forAsynchronous(dependencyInBurst(() => SLOW)),
  'dependency in a burst, swings': forAsynchronous(
    dependencyInBurst((phase) => ({ dependencyMs: 2750 + 1250 * Math.sin(2 * Math.PI * phase) })),
  ),
  'dependency in a burst, swings slightly': forAsynchronous(
    dependencyInBurst((phase) => ({ dependencyMs: 1200 + 400 * Math.sin(2 * Math.PI * phase) })),
  ),
  'dependency in a burst, jumps': forAsynchronous(
    dependencyInBurst((phase) => ({ dependencyMs: phase % 1 < 0.5 ? 1500 : 4000 })),
  ),
  'dependency in a burst, stalls at times': forAsynchronous(
    dependencyInBurst((phase) => (phase % 1 < 0.7 ? SLOW : {})),
  ),
  'dependency in a burst, recovers': forAsynchronous(
    dependencyInBurst((phase) => ({ dependencyMs: Math.max(2000, 4500 - 1500 * phase) })),
  ),
  'dependency in a burst, varies by request': forAsynchronous(
    dependencyInBurst(() => ({ dependencyMs: 1500, dependencySpreadMs: 2500 })),
  ),
  'dependency in a burst, varies widely': forAsynchronous(
    dependencyInBurst(() => ({
      dependencyMs: 2000,
      dependencySpreadMs: 18_000,
      patienceMs: 30_000,
    })),
  ),
  'slow dependency of computing pages, in groups': {
    run: harmless(() => SLOW, 0.95, { clump: 20 }),
    servers: { 'event loop': SERVERS['event loop'] },
  },
  'one endpoint hangs': forAsynchronous(
    harmless((rate) => ({ waiting: { rate: 2 * rate, waitMs: Infinity, patienceMs: 5000 } }), 0.95),
  ),
};

/** Returns each figure's values for the seeds, in ascending order, and its bound. */
export function figuresOf(run: Case, server: Server, seeds: readonly number[]) {
  const runs = seeds.map((seed) => run(server, seed));
  return Object.entries(runs[0] ?? {}).map(([name, { bound }]) => {
    const values = runs.map((figures) => figures[name]?.value ?? 0).sort((a, b) => a - b);
    return { name, bound, values, median: values[(values.length - 1) >> 1] ?? 0 };
  });
}

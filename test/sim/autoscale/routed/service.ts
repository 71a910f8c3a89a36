import type { RouteSample } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { CLIENT_GROUPS, LATENCY_BOUNDS_MS } from '../../../../shared/model/http/latency.ts';
import type { Random } from '../../../../shared/random.ts';

/** The load and the service's properties during one second. */
export type Conditions = Readonly<{
  /** Mean arrivals of visitors per second. */
  rate: number;
  /** Mean time for which a request occupies a worker. */
  cpuMs: number;
  /** Whether each request takes exactly `cpuMs`. */
  isUniform?: boolean;
  /** Number of proxies, each of which balances only its own requests. The default is 1. */
  proxies?: number;
  /** Workers per replica. The default is 1. */
  workers?: number;
  /** A replica responds with 503 if this many requests wait for a worker. */
  queueLimit?: number;
  /** Requests per second that the shared database handles. By default, there is no database. */
  databaseRate?: number;
  /** Number of workers that the shared host can run at full speed. */
  hostCores?: number;
  /** Time spent waiting for a dependency with unlimited capacity. */
  dependencyMs?: number;
  /** The fraction of the requests that get status 500. */
  errorShare?: number;
  /** Whether the application responds to everything with 503. */
  isInMaintenance?: boolean;
  /** Maximum number of requests in progress. Further clients give up. */
  clients?: number;
  /** A visitor leaves after this long. The replica does not notice, and still processes the request. */
  patienceMs?: number;
  /** How often a visitor repeats a request that was abandoned or rejected. */
  retries?: number;
  /** Further requests that wait for `waitMs` without a worker, such as long polls. Their clients can also give up. */
  waiting?: Readonly<{ rate: number; waitMs: number; patienceMs?: number }>;
  /** Further requests of a single client, which abandons each of them. They get no response, and need no worker. */
  flood?: Readonly<{ rate: number; patienceMs: number }>;
  webSockets?: number;
  /** After this long, the proxy responds with 504 and records no latency. The replica still processes the request. */
  timeoutMs?: number;
  /** The proxy measures the latency of one in this many responses. */
  sampling?: number;
  /** For this long after it becomes ready, a replica needs five times the CPU time. */
  coldMs?: number;
}>;

export type Replica = {
  readonly readyAtMs: number;
  /** For each worker, when it has finished the requests that it has received. */
  readonly freeAtMs: number[];
  /** The times at which the queued requests get a worker, in ascending order. */
  readonly queue: number[];
  /** The requests whose client is still connected. */
  inProgress: number;
  /** The same for each proxy. */
  readonly byProxy: number[];
  /** The requests that arrived in the last second. */
  arrived: number;
  /** The mean number of busy workers in the last second. */
  busy: number;
};

/** The proxy's report for one second, and the outcomes of the visits. */
export type Observed = Readonly<{ sample: RouteSample; served: number; lost: number }>;

type Request = Readonly<{
  /** The index of the client's group, or -1 for a random one. */
  client: number;
  sentAtMs: number;
  patienceMs: number;
  /** Undefined for a visitor's request, which needs a worker. */
  waitMs: number | undefined;
  retries: number;
}>;
type Outcome = 'answered' | 'failed' | 'rejected' | 'timed-out' | 'abandoned';
type Ending = Readonly<{
  request: Request;
  replica: Replica | undefined;
  proxy?: number;
  outcome: Outcome;
  latencyMs: number;
  atMs: number;
}>;

const TICK_MS = 50;
const DEFAULT_CLIENTS = 500;
const RETRY_DELAY_MS = 1_000;
/** The time for which the proxy holds a request while no replica is ready. */
const HOLD_MS = 60_000;
const MAX_BACKLOG_MS = 120_000;

/**
 * Simulates each request of a service behind least-connections proxies. A request queues for the database, then for a
 * worker of its replica, and then waits for the dependency. Arrivals and service times are exponentially distributed.
 */
export class QueueingService {
  readonly replicas: Replica[] = [];
  readonly #random: Random;
  readonly #endingsByTick = new Map<number, Ending[]>();
  #held: Request[] = [];
  #retries: Request[] = [];
  #databaseFreeAtMs = 0;
  #inProgress = 0;
  #responses = 0;
  /** The replica that each proxy has chosen last. */
  readonly #turns: number[] = [];

  constructor(random: Random) {
    this.#random = random;
  }

  get heldRequests(): number {
    return this.#held.length;
  }

  /** A removed replica finishes its requests. A replica for which `readyAtMs` returns infinity has no node. */
  scale(count: number, readyAtMs: (index: number) => number): void {
    const { replicas } = this;
    replicas.length = Math.min(replicas.length, count);
    while (replicas.length < count) {
      const counters = { inProgress: 0, arrived: 0, busy: 0 };
      replicas.push({
        readyAtMs: readyAtMs(replicas.length),
        freeAtMs: [],
        queue: [],
        byProxy: [],
        ...counters,
      });
    }
  }

  run(startMs: number, conditions: Conditions): Observed {
    const tally = new Tally();
    const arrivals = this.#arrivals(startMs, conditions);
    for (const replica of this.replicas) Object.assign(replica, { arrived: 0, busy: 0 });
    let next = 0;
    let busyMs = 0;
    for (let nowMs = startMs; nowMs < startMs + 1000; nowMs += TICK_MS) {
      if (this.#held.length > 0) this.#release(nowMs, conditions);
      // Requests that end early in the tick free their replicas before the later ones arrive.
      for (
        let request = arrivals[next];
        request && request.sentAtMs < nowMs + TICK_MS;
        request = arrivals[++next]
      ) {
        this.#endUntil(nowMs, request.sentAtMs, tally, conditions);
        this.#arrive(request, request.sentAtMs, conditions);
      }
      this.#endUntil(nowMs, Infinity, tally, conditions);
      this.#endingsByTick.delete(nowMs / TICK_MS);
      busyMs += (this.#inProgress + this.#held.length) * TICK_MS;
      for (const replica of this.replicas) {
        for (const freeAtMs of replica.freeAtMs)
          if (freeAtMs > nowMs + TICK_MS) replica.busy += TICK_MS / 1000;
      }
    }
    return tally.observed(busyMs / 1000 + (conditions.webSockets ?? 0));
  }

  #arrivals(startMs: number, conditions: Conditions): Request[] {
    const { rate, patienceMs = Infinity, retries = 0, waiting, flood } = conditions;
    const requests = this.#retries.filter(({ sentAtMs }) => sentAtMs < startMs + 1000);
    this.#retries = this.#retries.filter(({ sentAtMs }) => sentAtMs >= startMs + 1000);
    const add = (perSecond: number, client: number, patience: number, waitMs?: number) => {
      if (perSecond === 0) return;
      const left = waitMs === undefined ? retries : 0;
      let sentAtMs = startMs + this.#exponential(1000 / perSecond);
      for (; sentAtMs < startMs + 1000; sentAtMs += this.#exponential(1000 / perSecond))
        requests.push({ client, sentAtMs, patienceMs: patience, waitMs, retries: left });
    };
    add(rate, -1, patienceMs);
    if (waiting) add(waiting.rate, -1, waiting.patienceMs ?? Infinity, waiting.waitMs);
    if (flood) add(flood.rate, 0, flood.patienceMs, Infinity);
    return requests.sort((a, b) => a.sentAtMs - b.sentAtMs);
  }

  /** Forwards the held requests if a replica is ready, and otherwise ends those whose clients have left. */
  #release(nowMs: number, conditions: Conditions): void {
    const held = this.#held;
    this.#held = [];
    const isReady = this.replicas.some(({ readyAtMs }) => readyAtMs <= nowMs);
    for (const request of held) {
      const latencyMs = nowMs - request.sentAtMs;
      if (latencyMs >= Math.min(request.patienceMs, HOLD_MS)) {
        const outcome = latencyMs >= request.patienceMs ? 'abandoned' : 'timed-out';
        this.#schedule({ request, replica: undefined, outcome, latencyMs, atMs: nowMs });
      } else if (isReady) this.#arrive(request, nowMs, conditions);
      else this.#held.push(request);
    }
  }

  #arrive(request: Request, nowMs: number, conditions: Conditions): void {
    const { timeoutMs = Infinity, clients = DEFAULT_CLIENTS, errorShare = 0 } = conditions;
    if (this.#inProgress + this.#held.length >= clients) return;
    const proxy = conditions.proxies ? Math.floor(this.#random.next() * conditions.proxies) : 0;
    const replica = this.#leastBusy(nowMs, proxy);
    if (replica === undefined) return void this.#held.push(request);
    replica.arrived += 1;
    const tookMs = conditions.isInMaintenance
      ? undefined
      : (request.waitMs ?? this.#work(replica, nowMs, conditions));
    const leavesAfterMs = request.sentAtMs + request.patienceMs - nowMs;
    const afterMs = Math.min(tookMs ?? 1, timeoutMs, leavesAfterMs);
    const outcome: Outcome =
      tookMs === undefined
        ? 'rejected'
        : afterMs === tookMs
          ? errorShare > 0 && this.#random.next() < errorShare
            ? 'failed'
            : 'answered'
          : afterMs === timeoutMs
            ? 'timed-out'
            : 'abandoned';
    const latencyMs = outcome === 'abandoned' ? request.patienceMs : afterMs;
    this.#schedule({ request, replica, proxy, outcome, latencyMs, atMs: nowMs + afterMs });
  }

  /** Returns the time until the response, or undefined if the replica rejects the request. */
  #work(replica: Replica, nowMs: number, conditions: Conditions): number | undefined {
    const { cpuMs, workers = 1, queueLimit, databaseRate, hostCores, coldMs = 0 } = conditions;
    const { freeAtMs, queue } = replica;
    while (freeAtMs.length < workers) freeAtMs.push(0);
    const firstFreeMs = Math.min(...freeAtMs);
    if (queueLimit !== undefined) {
      while ((queue[0] ?? Infinity) <= nowMs) queue.shift();
      if (firstFreeMs > nowMs && queue.length >= queueLimit) return undefined;
      queue.push(firstFreeMs);
    }
    // The listen queue is full, so the request is never accepted.
    if (firstFreeMs - nowMs > MAX_BACKLOG_MS) return MAX_BACKLOG_MS;
    let atMs = nowMs;
    if (databaseRate !== undefined) {
      atMs = Math.max(atMs, this.#databaseFreeAtMs) + this.#exponential(1000 / databaseRate);
      this.#databaseFreeAtMs = atMs;
    }
    const cold = nowMs - replica.readyAtMs < coldMs ? 5 : 1;
    const meanMs =
      cpuMs * cold * (hostCores ? Math.max(1, this.#busyWorkers(nowMs) / hostCores) : 1);
    const endMs =
      Math.max(atMs, firstFreeMs) + (conditions.isUniform ? meanMs : this.#exponential(meanMs));
    freeAtMs[freeAtMs.indexOf(firstFreeMs)] = endMs;
    return endMs + (conditions.dependencyMs ?? 0) - nowMs;
  }

  #busyWorkers(nowMs: number): number {
    let busy = 0;
    for (const { freeAtMs } of this.replicas)
      for (const atMs of freeAtMs) if (atMs > nowMs) busy += 1;
    return busy;
  }

  /** Replicas with the same number of connections take turns. */
  #leastBusy(nowMs: number, proxy: number): Replica | undefined {
    const { replicas } = this;
    let best: Replica | undefined;
    let bestIndex = 0;
    const load = ({ byProxy }: Replica) => byProxy[proxy] ?? 0;
    for (let offset = 1; offset <= replicas.length; offset++) {
      const index = ((this.#turns[proxy] ?? 0) + offset) % replicas.length;
      const each = replicas[index] as Replica;
      if (each.readyAtMs > nowMs || (best && load(each) >= load(best))) continue;
      best = each;
      bestIndex = index;
    }
    this.#turns[proxy] = bestIndex;
    return best;
  }

  #count({ replica, proxy = 0 }: Ending, change: 1 | -1): void {
    this.#inProgress += change;
    if (replica === undefined) return;
    replica.inProgress += change;
    replica.byProxy[proxy] = (replica.byProxy[proxy] ?? 0) + change;
  }

  #schedule(ending: Ending): void {
    this.#count(ending, 1);
    const tick = Math.floor(ending.atMs / TICK_MS);
    const endings = this.#endingsByTick.get(tick) ?? [];
    endings.push(ending);
    this.#endingsByTick.set(tick, endings);
  }

  #endUntil(tickMs: number, untilMs: number, tally: Tally, conditions: Conditions): void {
    const endings = this.#endingsByTick.get(tickMs / TICK_MS);
    if (endings === undefined) return;
    let kept = 0;
    for (const ending of endings) {
      if (ending.atMs > untilMs) endings[kept++] = ending;
      else this.#end(ending, tally, conditions);
    }
    endings.length = kept;
  }

  #end(ending: Ending, tally: Tally, conditions: Conditions): void {
    const { request, outcome, latencyMs, atMs } = ending;
    this.#count(ending, -1);
    if (outcome === 'abandoned') {
      const client =
        request.client < 0 ? Math.floor(this.#random.next() * CLIENT_GROUPS) : request.client;
      tally.abandon(latencyMs, client);
    } else {
      const isTimed =
        outcome !== 'timed-out' && this.#responses++ % (conditions.sampling ?? 1) === 0;
      tally.respond(outcome, isTimed ? latencyMs : undefined);
    }
    if (request.waitMs !== undefined) return;
    // An error of the application is a response that more replicas cannot improve.
    if (outcome === 'answered' || outcome === 'failed') tally.served += 1;
    else if (request.retries === 0) tally.lost += 1;
    else
      this.#retries.push({
        ...request,
        sentAtMs: atMs + RETRY_DELAY_MS,
        retries: request.retries - 1,
      });
  }

  #exponential(mean: number): number {
    return -Math.log(1 - this.#random.next()) * mean;
  }
}

/** Counts the outcomes of one second as the proxy does. */
class Tally {
  served = 0;
  lost = 0;
  #requests = 0;
  #errors = 0;
  #rejected = 0;
  readonly #latencyCounts: number[] = [];
  readonly #waitCounts: number[] = [];
  readonly #clientCounts: number[] = [];

  respond(outcome: Outcome, latencyMs: number | undefined): void {
    this.#requests += 1;
    if (outcome !== 'answered') this.#errors += 1;
    if (outcome === 'rejected') this.#rejected += 1;
    if (latencyMs !== undefined) increment(this.#latencyCounts, bucketOf(latencyMs));
  }

  abandon(waitedMs: number, client: number): void {
    increment(this.#waitCounts, bucketOf(waitedMs));
    increment(this.#clientCounts, client);
  }

  observed(concurrent: number): Observed {
    const abandoned = { waitCounts: this.#waitCounts, clientCounts: this.#clientCounts };
    const sample = {
      serviceId: 'web',
      route: 'default',
      canary: false,
      requests: this.#requests,
      errors: this.#errors,
      rejected: this.#rejected,
      concurrent,
      latencyCounts: this.#latencyCounts,
      abandoned: this.#waitCounts.length > 0 ? abandoned : undefined,
    };
    return { sample, served: this.served, lost: this.lost };
  }
}

function bucketOf(latencyMs: number): number {
  const found = LATENCY_BOUNDS_MS.findIndex((boundMs) => latencyMs <= boundMs);
  return found < 0 ? LATENCY_BOUNDS_MS.length - 1 : found;
}

function increment(counts: number[], index: number): void {
  while (counts.length <= index) counts.push(0);
  counts[index] = (counts[index] ?? 0) + 1;
}

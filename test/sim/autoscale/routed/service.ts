import { BacklogReadings } from '../../../../agent/network/proxy/backlog/readings.ts';
import { TICK_MS } from '../../../../agent/network/proxy/haproxy/queue-loop.ts';
import type { RouteSample } from '../../../../shared/gen/shoal/v1/ingress.ts';
import type { Random } from '../../../../shared/random.ts';
import type { Conditions } from './conditions.ts';
import { isLongPoll, ModelProxy, type Outcome, type Request } from './proxy.ts';
import { Replica } from './replica.ts';
import { Timeline } from './timeline.ts';

/** The proxies' reports for one second, and the visits that ended in it. `slow` ones were served after more than 200 ms. */
export type Observed = Readonly<{ samples: RouteSample[] } & Visits>;
type Visits = { served: number; lost: number; slow: number; failed: number };

type Client = Pick<Request, 'kind' | 'patienceMs'> & Partial<Request>;

const DEFAULT_CLIENTS = 500;
const RETRY_DELAY_MS = 1_000;
const POLL_MS = 30_000;
const FILE_MS = 2;
/** A task that has used up its CPU limit is suspended until the end of this period, including its file server. */
const CPU_PERIOD_MS = 100;
/** The mean time for which a WebSocket stays open. */
const SOCKET_SECONDS = 60;
/** The bound of the first latency bucket above 200 ms. */
const SLOW_MS = 216;
/** A proxy asks 50 ms before its tick. The rest stands for a reading that the node has reused. */
const REPORT_AGE_MS = 150;
/** One in this many reports is lost or late. A random choice would give a twin without a queue other visitors. */
const LOSS_PERIOD = 50;
const SCARCE_CONNECTIONS_ERROR_SHARE = 0.7;

/**
 * Simulates each request of a service behind its proxies. A request queues for the database, then for a worker of its
 * replica, and then waits for the dependency. Arrivals and service times are exponentially distributed.
 */
export class QueueingService {
  readonly replicas: Replica[] = [];
  /** The visitors who arrived in each second, and those of them who were served. */
  readonly #visitors = new Map<number, { arrived: number; served: number }>();
  readonly #random: Random;
  readonly #hasQueue: boolean;
  readonly #timeline = new Timeline();
  readonly #readings = new BacklogReadings({ monotonicMs: () => this.#timeline.nowMs });
  readonly #proxies: ModelProxy[] = [];
  #conditions: Conditions = { rate: 0, cpuMs: 0 };
  #visits: Visits = { served: 0, lost: 0, slow: 0, failed: 0 };
  /** WebSockets that are open or being opened. */
  readonly #sockets = new Set<Request>();
  #pollers = 0;
  #databaseFreeAtMs = 0;
  #started = 0;
  #reports = 0;

  constructor(random: Random, hasQueue: boolean) {
    this.#random = random;
    this.#hasQueue = hasQueue;
  }

  get heldRequests(): number {
    return this.#proxies.reduce((sum, { held }) => sum + held, 0);
  }

  /** A removed replica finishes its requests. A replica for which `readyAtMs` returns infinity has no node. */
  scale(count: number, readyAtMs: (index: number) => number): void {
    const { replicas } = this;
    if (count < replicas.length) {
      for (const replica of replicas.splice(count)) replica.isRemoved = true;
      for (const proxy of this.#proxies) proxy.dropRemoved();
    }
    while (replicas.length < count) {
      const replica = new Replica(
        `t${this.#started++}`,
        readyAtMs(replicas.length),
        this.#timeline,
      );
      replicas.push(replica);
      this.#timeline.at(replica.readyAtMs, () => {
        if (!replica.isRemoved) for (const proxy of this.#proxies) proxy.add(replica);
      });
    }
  }

  run(startMs: number, conditions: Conditions): Observed {
    const timeline = this.#timeline;
    this.#conditions = conditions;
    this.#visits = { served: 0, lost: 0, slow: 0, failed: 0 };
    if (this.#proxies.length === 0) this.#createProxies(conditions);
    timeline.advanceTo(startMs);
    for (const replica of this.replicas) [replica.arrived, replica.busy] = [0, 0];
    this.#scheduleArrivals(startMs);
    this.#keepStreams(startMs);
    for (let atMs = startMs + TICK_MS; atMs <= startMs + 1000; atMs += TICK_MS) {
      timeline.advanceTo(atMs - REPORT_AGE_MS);
      for (const proxy of this.#proxies) proxy.ask((replica) => this.#reportOf(replica));
      timeline.advanceTo(atMs);
      for (const proxy of this.#proxies) proxy.tick();
      for (const replica of this.replicas) replica.busy += (replica.busyWorkers * TICK_MS) / 1000;
    }
    return { samples: this.#proxies.map((proxy) => proxy.takeSample()), ...this.#visits };
  }

  /** Returns the share of the visitors who arrived in these seconds and were served. */
  servedOf(from: number, to: number): number {
    let [arrived, served] = [0, 0];
    for (let second = from; second < to; second++) {
      arrived += this.#visitors.get(second)?.arrived ?? 0;
      served += this.#visitors.get(second)?.served ?? 0;
    }
    return served / arrived;
  }

  #reportOf(replica: Replica): number {
    const read = () => (this.#conditions.queuesInternally ? 0 : replica.backlog);
    const backlog = this.#readings.get(replica.name, read);
    return backlog > 0 && ++this.#reports % LOSS_PERIOD === 0 ? 0 : backlog;
  }

  #createProxies({ proxies = 1, sampling = 1 }: Conditions): void {
    while (this.#proxies.length < proxies) {
      const proxy = new ModelProxy({
        timeline: this.#timeline,
        random: this.#random,
        hasQueue: this.#hasQueue,
        send: (request, replica) => this.#process(request, replica),
        onEnded: (request, outcome) => this.#ended(request, outcome),
      });
      proxy.sampling = sampling;
      this.#proxies.push(proxy);
    }
  }

  #scheduleArrivals(startMs: number): void {
    const { rate, clump = 1, filesPerPage = 0, waiting, flood } = this.#conditions;
    const { patienceMs = Infinity, retries = 0 } = this.#conditions;
    const add = (perSecond: number, size: number, client: Client) => {
      if (perSecond === 0) return;
      const gapMs = () => this.#exponential((1000 * size) / perSecond);
      const send = () => {
        for (let index = 0; index < size; index++) this.#send(client);
      };
      for (let atMs = startMs + gapMs(); atMs < startMs + 1000; atMs += gapMs())
        this.#timeline.at(atMs, send);
    };
    add(rate, clump, { kind: 'page', patienceMs, retries });
    add(rate * filesPerPage, clump, { kind: 'file', patienceMs });
    if (waiting) add(waiting.rate, 1, { kind: 'other', patienceMs: Infinity, ...waiting });
    if (flood) add(flood.rate, 1, { kind: 'other', client: 0, waitMs: Infinity, ...flood });
  }

  /** Opens and closes WebSockets and pollers until their numbers match the conditions. */
  #keepStreams(startMs: number): void {
    const { webSockets = 0, pollers = 0 } = this.#conditions;
    for (const socket of this.#sockets) {
      const isOver = socket.isEnded && this.#random.next() < 1 / SOCKET_SECONDS;
      if (this.#sockets.size <= webSockets && !isOver && !socket.server?.replica.isRemoved)
        continue;
      this.#sockets.delete(socket);
      if (socket.isEnded) socket.proxy.release(socket);
      else socket.proxy.end(socket, 'abandoned');
    }
    const soon = (client: Client) =>
      this.#timeline.at(startMs + 999 * this.#random.next(), () => this.#send(client));
    for (let count = this.#sockets.size; count < webSockets; count++)
      soon({ kind: 'socket', patienceMs: 2 * POLL_MS, waitMs: FILE_MS });
    for (; this.#pollers < pollers; this.#pollers++)
      soon({ kind: 'poll', patienceMs: 2 * POLL_MS, waitMs: POLL_MS * this.#random.next() });
  }

  #send(client: Client): void {
    const { nowMs } = this.#timeline;
    const { kind, patienceMs, firstAtMs } = client;
    if (kind === 'page' || kind === 'other') {
      const current = this.#proxies.reduce((sum, proxy) => sum + proxy.current, 0);
      if (current - this.#sockets.size >= (this.#conditions.clients ?? DEFAULT_CLIENTS)) return;
    }
    const request: Request = {
      kind,
      client: client.client ?? (this.#conditions.hasOneAddress ? 0 : -1),
      patienceMs,
      waitMs: client.waitMs ?? 0,
      retries: client.retries ?? 0,
      firstAtMs: firstAtMs ?? nowMs,
      isRenewal: client.isRenewal ?? false,
      proxy: client.proxy ?? this.#anyProxy(),
      arrivedAtMs: nowMs,
      queuedAtMs: nowMs,
      sentAtMs: 0,
      server: undefined,
      isEnded: false,
    };
    if (kind === 'socket') this.#sockets.add(request);
    if (kind === 'page' && firstAtMs === undefined) this.#visitorsAt(nowMs).arrived += 1;
    request.proxy.arrive(request);
  }

  #anyProxy(): ModelProxy {
    const proxies = this.#proxies;
    const { firstShare = 1 / proxies.length } = this.#conditions;
    const draw = proxies.length === 1 ? 0 : this.#random.next();
    const other = Math.floor(((draw - firstShare) / (1 - firstShare)) * (proxies.length - 1));
    return proxies[draw < firstShare ? 0 : 1 + other] as ModelProxy;
  }

  /** Schedules the end of a request that has reached a replica. */
  #process(request: Request, replica: Replica): void {
    const conditions = this.#conditions;
    const timeline = this.#timeline;
    const { nowMs } = timeline;
    const { timeoutMs = Infinity, hasFileServer, sharesCpu, workers = 1 } = conditions;
    const { kind, proxy } = request;
    const leavesAtMs = request.arrivedAtMs + request.patienceMs;
    const endAt = (atMs: number, outcome: Outcome) => {
      const limitMs = Math.min(leavesAtMs, nowMs + timeoutMs);
      const result = atMs <= limitMs ? outcome : limitMs === leavesAtMs ? 'abandoned' : 'timed-out';
      timeline.at(Math.min(atMs, limitMs), () => proxy.end(request, result));
    };
    replica.arrived += 1;
    const needsWorker = kind === 'page' || (kind === 'file' && !hasFileServer);
    if (conditions.isInMaintenance || (needsWorker && replica.isFull(conditions))) {
      endAt(nowMs + 1, 'rejected');
      return;
    }
    if (!needsWorker) {
      const isThrottled = kind === 'file' && sharesCpu && replica.busyWorkers > 0;
      const fileMs = FILE_MS + (isThrottled ? CPU_PERIOD_MS * this.#random.next() : 0);
      endAt(nowMs + (kind === 'file' ? fileMs : request.waitMs), 'answered');
      return;
    }
    const isPage = kind === 'page';
    const workMs = isPage ? this.#workOf(replica) : FILE_MS;
    const outcome = isPage && this.#fails() ? 'failed' : 'answered';
    if (sharesCpu) {
      endAt(Infinity, outcome);
      replica.share(workMs, workers, () => proxy.end(request, outcome));
      return;
    }
    const doneAtMs = replica.reserve(workMs, isPage ? this.#query() : nowMs, conditions);
    endAt(doneAtMs + (isPage ? this.#dependencyMs() : 0), outcome);
  }

  #dependencyMs(): number {
    const { dependencyMs = 0, dependencySpreadMs } = this.#conditions;
    return dependencyMs + (dependencySpreadMs ? dependencySpreadMs * this.#random.next() : 0);
  }

  #workOf({ readyAtMs }: Replica): number {
    const { cpuMs, isUniform, hostCores, coldMs = 0 } = this.#conditions;
    const cold = this.#timeline.nowMs - readyAtMs < coldMs ? 5 : 1;
    const busy = hostCores ? this.replicas.reduce((sum, each) => sum + each.busyWorkers, 0) : 0;
    const meanMs = cpuMs * cold * (hostCores ? Math.max(1, busy / hostCores) : 1);
    return isUniform ? meanMs : this.#exponential(meanMs);
  }

  /** Returns the time at which the database has answered. */
  #query(): number {
    const { databaseRate } = this.#conditions;
    const { nowMs } = this.#timeline;
    if (databaseRate === undefined) return nowMs;
    this.#databaseFreeAtMs =
      Math.max(nowMs, this.#databaseFreeAtMs) + this.#exponential(1000 / databaseRate);
    return this.#databaseFreeAtMs;
  }

  #fails(): boolean {
    const { errorShare = 0, databaseClients } = this.#conditions;
    const { nowMs } = this.#timeline;
    const isScarce =
      databaseClients !== undefined &&
      this.replicas.filter(({ readyAtMs }) => readyAtMs <= nowMs).length > databaseClients;
    const share = isScarce ? SCARCE_CONNECTIONS_ERROR_SHARE : errorShare;
    return share > 0 && this.#random.next() < share;
  }

  #ended(request: Request, outcome: Outcome): void {
    const { nowMs } = this.#timeline;
    const { kind, retries, firstAtMs } = request;
    const again = (delayMs: number, changes: Partial<Request>) =>
      this.#timeline.at(nowMs + delayMs, () => this.#send({ ...request, ...changes }));
    if (kind === 'socket' && outcome !== 'answered') this.#sockets.delete(request);
    if (kind === 'poll') {
      const isRenewal = outcome === 'answered' && isLongPoll(request, nowMs);
      if (this.#pollers > (this.#conditions.pollers ?? 0)) this.#pollers -= 1;
      else again(outcome === 'answered' ? 10 : RETRY_DELAY_MS, { isRenewal, waitMs: POLL_MS });
    }
    if (kind !== 'page') return;
    // An error of the application is a response that more replicas cannot improve.
    if (outcome === 'answered' || outcome === 'failed') {
      this.#visits.served += 1;
      if (outcome === 'failed') this.#visits.failed += 1;
      if (nowMs - request.arrivedAtMs > SLOW_MS) this.#visits.slow += 1;
      this.#visitorsAt(firstAtMs).served += 1;
    } else if (retries === 0) this.#visits.lost += 1;
    else again(RETRY_DELAY_MS, { retries: retries - 1, proxy: this.#anyProxy() });
  }

  #visitorsAt(atMs: number): { arrived: number; served: number } {
    const second = Math.floor(atMs / 1000);
    const known = this.#visitors.get(second) ?? { arrived: 0, served: 0 };
    this.#visitors.set(second, known);
    return known;
  }

  #exponential(mean: number): number {
    return -Math.log(1 - this.#random.next()) * mean;
  }
}

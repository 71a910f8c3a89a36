import { TICK_MS } from '../../../../agent/network/proxy/haproxy/queue-loop.ts';
import { LONG_POLL_MS } from '../../../../agent/network/proxy/haproxy/queue-rules.ts';
import { RequestQueue } from '../../../../agent/network/proxy/queue/request-queue.ts';
import { type QueuePolicy, SLOW_MS } from '../../../../agent/network/proxy/queue/types.ts';
import type { RouteSample } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { CLIENT_GROUPS, LATENCY_BOUNDS_MS } from '../../../../shared/model/http/latency.ts';
import type { Random } from '../../../../shared/random.ts';
import type { Replica } from './replica.ts';
import type { Timeline } from './timeline.ts';

/** `shed` is the proxy's own status 503, and `rejected` that of a task. */
export type Outcome = 'answered' | 'failed' | 'rejected' | 'shed' | 'timed-out' | 'abandoned';

export type Request = {
  readonly kind: 'page' | 'file' | 'other' | 'poll' | 'socket';
  /** The index of the client's group, or -1 for a random one. */
  readonly client: number;
  readonly patienceMs: number;
  /** The time until the response of a request that needs no worker. */
  readonly waitMs: number;
  readonly retries: number;
  /** When the visitor first arrived. */
  readonly firstAtMs: number;
  /** True if the connection's previous response was that of a long poll. */
  readonly isRenewal: boolean;
  readonly proxy: ModelProxy;
  readonly arrivedAtMs: number;
  /** When the request stopped being held, and when it was sent to `server`. */
  queuedAtMs: number;
  sentAtMs: number;
  server: Server | undefined;
  isEnded: boolean;
};

type Server = {
  readonly replica: Replica;
  /** WebSockets, which `active` omits if the route has a queue. */
  sockets: number;
  limit: number;
  active: number;
  sent: number;
  responses: number;
  slow: number;
  abandoned: number;
  /** The node's latest report. */
  backlog: number;
};

type Deps = Readonly<{
  timeline: Timeline;
  random: Random;
  hasQueue: boolean;
  /** Sends a request to a replica. The caller then ends it with `end`. */
  send(request: Request, replica: Replica): void;
  onEnded(request: Request, outcome: Outcome): void;
}>;

/** The time for which the proxy holds or queues a request. */
const MAX_WAIT_MS = 60_000;
const IDLE_MS = 15_000;

/** Models one HAProxy process with least-connections balancing, and runs the production `RequestQueue` for it. */
export class ModelProxy {
  /** The requests that wait or are in progress. */
  current = 0;
  waiting = 0;
  /** One in this many responses has its latency measured. */
  sampling = 1;
  readonly #deps: Deps;
  readonly #queue: RequestQueue | undefined;
  #servers: Server[] = [];
  #turn = 0;
  #policy: QueuePolicy | undefined;
  readonly #renewals: Request[] = [];
  readonly #newest: Request[] = [];
  #oldest: Request[] = [];
  #head = 0;
  #arrived = 0;
  #left = 0;
  #responses = 0;
  #activeAtMs = -Infinity;
  #readAtMs: number | undefined;
  #tally = new Tally();

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#queue = deps.hasQueue ? new RequestQueue() : undefined;
  }

  get held(): number {
    return this.#servers.length === 0 ? this.waiting : 0;
  }

  add(replica: Replica): void {
    const limit = this.#policy?.firstLimit ?? Infinity;
    const { nowMs } = this.#deps.timeline;
    if (this.#servers.length === 0) for (const held of this.#oldest) held.queuedAtMs = nowMs;
    const counts = { sent: 0, responses: 0, slow: 0, abandoned: 0, backlog: 0 };
    this.#servers.push({ replica, limit, sockets: 0, active: 0, ...counts });
    for (const held of this.#oldest.slice(this.#head)) {
      if (!this.#isSeparate(held) || held.isEnded || held.server) continue;
      this.waiting -= 1;
      this.#send(held, this.#fewestSockets());
    }
    this.#dispatch();
  }

  dropRemoved(): void {
    this.#servers = this.#servers.filter(({ replica }) => !replica.isRemoved);
  }

  arrive(request: Request): void {
    const { timeline, random, onEnded } = this.#deps;
    const policy = this.#servers.length > 0 ? this.#policy : undefined;
    this.#tally.arrived += 1;
    if (this.#isSeparate(request) && this.#servers.length > 0) {
      this.current += 1;
      this.#send(request, this.#fewestSockets());
      return;
    }
    this.#arrived += 1;
    this.#activeAtMs = timeline.nowMs;
    const canShed = policy !== undefined && !request.isRenewal;
    if (canShed && random.next() < policy.rejectedShare) {
      this.#tally.respond('shed', undefined);
      onEnded(request, 'shed');
      return;
    }
    this.current += 1;
    const server = this.waiting === 0 ? this.#leastBusy() : undefined;
    if (server !== undefined) {
      this.#send(request, server);
      return;
    }
    this.waiting += 1;
    if (request.isRenewal) this.#renewals.push(request);
    else (policy?.isNewestFirst ? this.#newest : this.#oldest).push(request);
    timeline.at(timeline.nowMs + Math.min(request.patienceMs, MAX_WAIT_MS), () => {
      if (request.server === undefined)
        this.end(request, request.patienceMs <= MAX_WAIT_MS ? 'abandoned' : 'timed-out');
    });
  }

  /** Ends a request. An accepted WebSocket keeps its slot until `release`. */
  end(request: Request, outcome: Outcome): void {
    if (request.isEnded) return;
    request.isEnded = true;
    const { timeline, random, onEnded } = this.#deps;
    const { server, client } = request;
    const { nowMs } = timeline;
    if (server === undefined) {
      this.waiting -= 1;
      this.#left += 1;
    }
    if (outcome === 'abandoned' || outcome === 'timed-out') {
      if (server !== undefined) server.abandoned += 1;
      const group = client < 0 ? Math.floor(random.next() * CLIENT_GROUPS) : client;
      if (outcome === 'abandoned') this.#tally.abandon(nowMs - request.arrivedAtMs, group);
      else this.#tally.respond(outcome, undefined);
    } else if (server !== undefined) {
      const isTimed = this.#responses++ % this.sampling === 0;
      if (!this.#isSeparate(request)) {
        server.responses += 1;
        if (nowMs - request.sentAtMs > SLOW_MS) server.slow += 1;
      }
      const latencyMs = isTimed ? nowMs - request.queuedAtMs : undefined;
      if (isTimed && request.kind === 'file') this.#tally.staticFiles += 1;
      if (request.kind === 'socket') this.#tally.time(latencyMs);
      else this.#tally.respond(outcome, latencyMs);
    }
    if (request.kind !== 'socket' || outcome !== 'answered') this.release(request);
    onEnded(request, outcome);
  }

  /** Frees a request's slot, although the task can still be working on it. */
  release(request: Request): void {
    const { server } = request;
    this.current -= 1;
    if (server === undefined) return;
    server[this.#isSeparate(request) ? 'sockets' : 'active'] -= 1;
    server.replica.inProgress -= 1;
    this.#dispatch();
  }

  /** Asks the nodes of the watched tasks for their backlogs. `reportOf` returns 0 for a report that is lost. */
  ask(reportOf: (replica: Replica) => number): void {
    const watched = this.#queue?.watched ?? [];
    for (const server of this.#servers)
      server.backlog = watched.includes(server.replica.name) ? reportOf(server.replica) : 0;
  }

  tick(): void {
    const { nowMs } = this.#deps.timeline;
    this.#tally.busyMs += this.current * TICK_MS;
    if (this.current > 0) this.#activeAtMs = nowMs;
    if (this.#queue !== undefined && nowMs - this.#activeAtMs < IDLE_MS) this.#limit(this.#queue);
    for (const server of this.#servers) {
      server.sent = 0;
      server.responses = 0;
      server.slow = 0;
      server.abandoned = 0;
    }
    this.#arrived = 0;
    this.#left = 0;
    this.#dispatch();
  }

  /** Returns the sample of the last second. */
  takeSample(): RouteSample {
    const sample = this.#tally.sample(this.waiting - this.held);
    this.#tally = new Tally();
    return sample;
  }

  #limit(queue: RequestQueue): void {
    const { nowMs } = this.#deps.timeline;
    const tasks = new Map<string, Server>();
    for (const server of this.#servers) tasks.set(server.replica.name, server);
    const policy = queue.update({
      elapsedMs: nowMs - (this.#readAtMs ?? nowMs - TICK_MS),
      arrived: this.#arrived,
      waiting: this.waiting,
      left: this.#left,
      tasks,
    });
    this.#readAtMs = nowMs;
    this.#policy = policy;
    for (const server of this.#servers)
      server.limit = policy?.limits.get(server.replica.name) ?? Infinity;
    if (policy !== undefined) this.#tally.limitedTicks += 1;
    if (policy?.isSaturated) this.#tally.saturatedTicks += 1;
  }

  #dispatch(): void {
    while (this.waiting > 0) {
      const server = this.#leastBusy();
      if (server === undefined) return;
      let next: Request | undefined;
      do next = this.#renewals.shift() ?? this.#newest.pop() ?? this.#oldest[this.#head++];
      while (next?.isEnded || next?.server);
      if (next === undefined) throw new Error('the queue has lost a request');
      this.waiting -= 1;
      this.#send(next, server);
    }
    if (this.#oldest.length > 0) [this.#oldest, this.#head] = [[], 0];
  }

  #send(request: Request, server: Server): void {
    request.server = server;
    request.sentAtMs = this.#deps.timeline.nowMs;
    if (this.#isSeparate(request)) server.sockets += 1;
    else {
      server.active += 1;
      server.sent += 1;
    }
    server.replica.inProgress += 1;
    this.#deps.send(request, server.replica);
  }

  /** On a route with a queue, WebSockets have their own backend, which has no limits. */
  #isSeparate({ kind }: Request): boolean {
    return kind === 'socket' && this.#queue !== undefined;
  }

  #fewestSockets(): Server {
    return this.#servers.reduce((best, each) => (each.sockets < best.sockets ? each : best));
  }

  /** Servers with the same number of connections take turns. */
  #leastBusy(): Server | undefined {
    const servers = this.#servers;
    let best: Server | undefined;
    let bestIndex = this.#turn;
    for (let offset = 1; offset <= servers.length; offset++) {
      const index = (this.#turn + offset) % servers.length;
      const each = servers[index] as Server;
      if (each.active >= each.limit || (best && each.active >= best.active)) continue;
      best = each;
      bestIndex = index;
    }
    this.#turn = bestIndex;
    return best;
  }
}

export function isLongPoll({ sentAtMs, isRenewal }: Request, nowMs: number): boolean {
  return isRenewal || nowMs - sentAtMs > LONG_POLL_MS;
}

/** Counts the outcomes of one second as the proxy does. */
class Tally {
  arrived = 0;
  busyMs = 0;
  staticFiles = 0;
  limitedTicks = 0;
  saturatedTicks = 0;
  #requests = 0;
  #errors = 0;
  #rejected = 0;
  #shed = 0;
  readonly #latencyCounts: number[] = [];
  readonly #waitCounts: number[] = [];
  readonly #clientCounts: number[] = [];

  respond(outcome: Outcome, latencyMs: number | undefined): void {
    this.#requests += 1;
    if (outcome !== 'answered') this.#errors += 1;
    if (outcome === 'rejected') this.#rejected += 1;
    if (outcome === 'shed') this.#shed += 1;
    this.time(latencyMs);
  }

  time(latencyMs: number | undefined): void {
    if (latencyMs !== undefined) increment(this.#latencyCounts, bucketOf(latencyMs));
  }

  abandon(waitedMs: number, client: number): void {
    increment(this.#waitCounts, bucketOf(waitedMs));
    increment(this.#clientCounts, client);
  }

  sample(waiting: number): RouteSample {
    const abandoned = { waitCounts: this.#waitCounts, clientCounts: this.#clientCounts };
    const isSaturated = 2 * this.saturatedTicks > this.limitedTicks;
    return {
      serviceId: 'web',
      route: 'default',
      canary: false,
      arrived: this.arrived,
      requests: this.#requests,
      errors: this.#errors,
      rejected: this.#rejected,
      concurrent: this.busyMs / 1000,
      latencyCounts: this.#latencyCounts,
      staticFiles: this.staticFiles,
      abandoned: this.#waitCounts.length > 0 ? abandoned : undefined,
      queue: this.limitedTicks > 0 ? { waiting, rejected: this.#shed, isSaturated } : undefined,
    };
  }
}

function bucketOf(latencyMs: number): number {
  let bucket = 0;
  while (latencyMs > (LATENCY_BOUNDS_MS[bucket] ?? Infinity)) bucket += 1;
  return Math.min(bucket, LATENCY_BOUNDS_MS.length - 1);
}

function increment(counts: number[], index: number): void {
  while (counts.length <= index) counts.push(0);
  counts[index] = (counts[index] ?? 0) + 1;
}

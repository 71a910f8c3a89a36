import type { RouteSample } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { LATENCY_BOUNDS_MS } from '../../../../shared/model/http/latency.ts';
import type { Random } from '../../../../shared/random.ts';

/** The load and the service's properties during one second. */
export type Conditions = Readonly<{
  /** Mean arrivals per second. */
  rate: number;
  /** Mean CPU time of a request. A replica has one CPU. */
  cpuMs: number;
  /** Requests per second that the shared database handles. By default, there is no database. */
  databaseRate?: number;
  /** Time spent waiting for a dependency with unlimited capacity. */
  dependencyMs?: number;
  /** Maximum number of requests in progress. Further clients give up. */
  clients?: number;
  webSockets?: number;
  /** After this long, the proxy responds with 504 and records no latency. The replica still processes the request. */
  timeoutMs?: number;
  /** The proxy measures the latency of one in this many responses. */
  sampling?: number;
  /** For this long after it becomes ready, a replica needs five times the CPU time. */
  coldMs?: number;
}>;

export type Replica = { readonly readyAtMs: number; freeAtMs: number; inProgress: number };
type Response = Readonly<{ replica: Replica; latencyMs: number | undefined }>;

const TICK_MS = 10;
const DEFAULT_CLIENTS = 500;

/**
 * Simulates each request of a service behind a least-connections proxy. A request queues for the database, then for its
 * replica's CPU, and then waits for the dependency. Arrivals and service times are exponentially distributed.
 */
export class QueueingService {
  readonly replicas: Replica[] = [];
  readonly #random: Random;
  readonly #responsesByTick = new Map<number, Response[]>();
  #databaseFreeAtMs = 0;
  #inProgress = 0;
  #responses = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** A removed replica finishes its requests. */
  scale(count: number, readyAtMs: number): void {
    this.replicas.length = Math.min(this.replicas.length, count);
    while (this.replicas.length < count)
      this.replicas.push({ readyAtMs, freeAtMs: 0, inProgress: 0 });
  }

  /** Runs one second, and returns what the proxy would report. */
  run(startMs: number, conditions: Conditions): RouteSample {
    const latencyCounts = LATENCY_BOUNDS_MS.map(() => 0);
    let requests = 0;
    let errors = 0;
    let busyMs = 0;
    let arrivalMs = startMs + this.#exponential(1000 / conditions.rate);
    for (let nowMs = startMs; nowMs < startMs + 1000; nowMs += TICK_MS) {
      for (; arrivalMs < nowMs + TICK_MS; arrivalMs += this.#exponential(1000 / conditions.rate)) {
        this.#arrive(arrivalMs, conditions);
      }
      for (const { replica, latencyMs } of this.#responsesByTick.get(nowMs / TICK_MS) ?? []) {
        replica.inProgress -= 1;
        this.#inProgress -= 1;
        requests += 1;
        if (latencyMs === undefined) {
          errors += 1;
          continue;
        }
        if (this.#responses++ % (conditions.sampling ?? 1) !== 0) continue;
        const found = LATENCY_BOUNDS_MS.findIndex((boundMs) => latencyMs <= boundMs);
        const bucket = found < 0 ? latencyCounts.length - 1 : found;
        latencyCounts[bucket] = (latencyCounts[bucket] ?? 0) + 1;
      }
      this.#responsesByTick.delete(nowMs / TICK_MS);
      busyMs += this.#inProgress * TICK_MS;
    }
    const concurrent = busyMs / 1000 + (conditions.webSockets ?? 0);
    const route = { serviceId: 'web', route: 'default', canary: false };
    return { ...route, requests, errors, concurrent, latencyCounts };
  }

  #arrive(nowMs: number, conditions: Conditions): void {
    const {
      cpuMs,
      databaseRate,
      dependencyMs = 0,
      coldMs = 0,
      timeoutMs = Infinity,
      clients = DEFAULT_CLIENTS,
    } = conditions;
    let replica: Replica | undefined;
    for (const each of this.replicas) {
      if (each.readyAtMs <= nowMs && each.inProgress < (replica?.inProgress ?? Infinity))
        replica = each;
    }
    if (replica === undefined || this.#inProgress >= clients) return;
    let atMs = nowMs;
    if (databaseRate !== undefined) {
      atMs = Math.max(atMs, this.#databaseFreeAtMs) + this.#exponential(1000 / databaseRate);
      this.#databaseFreeAtMs = atMs;
    }
    const slowdown = nowMs - replica.readyAtMs < coldMs ? 5 : 1;
    replica.freeAtMs = Math.max(atMs, replica.freeAtMs) + this.#exponential(cpuMs * slowdown);
    const latencyMs = replica.freeAtMs + dependencyMs - nowMs;
    const isLate = latencyMs > timeoutMs;
    const endMs = isLate ? nowMs + timeoutMs : replica.freeAtMs + dependencyMs;
    replica.inProgress += 1;
    this.#inProgress += 1;
    const tick = Math.floor(endMs / TICK_MS);
    const responses = this.#responsesByTick.get(tick) ?? [];
    responses.push({ replica, latencyMs: isLate ? undefined : latencyMs });
    this.#responsesByTick.set(tick, responses);
  }

  #exponential(mean: number): number {
    return -Math.log(1 - this.#random.next()) * mean;
  }
}

import type { ProxySample, RouteSample } from '../../../shared/gen/shoal/v1/ingress.ts';
import { addCounts, type Counts, countsOf, emptyCounts } from './counts.ts';
import { Queues } from './queues.ts';
import { MAX_WINDOW_MS, Series, SLOT_MS } from './series.ts';
import type { QueueState, TrafficFilter, TrafficWindow } from './types.ts';

/** Time until all proxies have reported a moment: a second between samples, and half a second between batches. */
export const REPORT_DELAY_MS = 1_600;
/** The longest time between the end of a window and the present, while the proxies report. */
export const MAX_LAG_MS = REPORT_DELAY_MS + SLOT_MS;
/** A proxy without a sample for this long is not reporting. */
export const SILENT_AFTER_MS = 10_000;

type RouteSeries = { stable?: Series; canary?: Series };

/** Sums the proxies' samples by service, route and canary group. All times are on the monotonic clock. */
export class TrafficTable {
  readonly #hasRoute: (serviceId: string, route: string) => boolean;
  readonly #services = new Map<string, Map<string, RouteSeries>>();
  readonly #queues = new Queues();
  /** The end of each node's latest sample. */
  readonly #reportedAtMs = new Map<string, number>();
  /** The latest period in which samples arrived without interruption. */
  #covered: { startMs: number; endMs: number } | undefined;
  #expiredAtMs = Number.NEGATIVE_INFINITY;

  constructor(hasRoute: (serviceId: string, route: string) => boolean) {
    this.#hasRoute = hasRoute;
  }

  /** Adds a node's sample that ended at `endMs`. Impossible values and unknown routes are ignored. */
  add(nodeId: string, { windowMs, routes }: ProxySample, endMs: number): void {
    if (windowMs <= 0) return;
    this.#noteReport(nodeId, endMs);
    const queued: RouteSample[] = [];
    for (const sample of routes) {
      if (!this.#hasRoute(sample.serviceId, sample.route)) continue;
      const counts = countsOf(sample, windowMs);
      if (counts === undefined) continue;
      const groups = this.#groupsOf(sample.serviceId, sample.route);
      const group = sample.canary ? 'canary' : 'stable';
      groups[group] ??= new Series();
      groups[group].add(counts, endMs - windowMs, endMs);
      if (sample.queue !== undefined) queued.push(sample);
    }
    this.#queues.set(nodeId, queued, windowMs, endMs);
    if (endMs - this.#expiredAtMs > MAX_WINDOW_MS) this.#expire(endMs);
  }

  /** Removes the data of a service's routes that no longer exist. */
  prune(serviceId: string): void {
    const routes = this.#services.get(serviceId);
    if (routes === undefined) return;
    for (const route of routes.keys()) if (!this.#hasRoute(serviceId, route)) routes.delete(route);
    if (routes.size === 0) this.#services.delete(serviceId);
  }

  /** See `TrafficReader.recent`. */
  recent(
    serviceId: string,
    requestedMs: number,
    filter: TrafficFilter,
    nowMs: number,
  ): TrafficWindow | undefined {
    const covered = this.#covered;
    if (covered === undefined || nowMs - covered.endMs > SILENT_AFTER_MS) return undefined;
    const endMs = floorToSlot(Math.min(nowMs - REPORT_DELAY_MS, covered.endMs));
    const lengthMs = Math.max(SLOT_MS, floorToSlot(Math.min(requestedMs, MAX_WINDOW_MS)));
    const startMs = Math.max(endMs - lengthMs, Math.ceil(covered.startMs / SLOT_MS) * SLOT_MS);
    const windowMs = endMs - startMs;
    if (windowMs <= 0) return undefined;
    const counts = emptyCounts();
    for (const series of this.#select(serviceId, filter)) series.sumInto(counts, startMs, endMs);
    return {
      windowMs,
      requestsPerSecond: (counts.requests * 1000) / windowMs,
      errorsPerSecond: (counts.errors * 1000) / windowMs,
      concurrent: counts.busyMs / windowMs,
      counts,
    };
  }

  /** See `TrafficReader.queue`. */
  queue(serviceId: string, filter: TrafficFilter, nowMs: number): QueueState | undefined {
    return this.#queues.of(serviceId, filter, nowMs);
  }

  /** Returns all of the traffic that this table has received. */
  total(serviceId: string, filter: TrafficFilter): Counts {
    const sum = emptyCounts();
    for (const series of this.#select(serviceId, filter)) addCounts(sum, series.total);
    return sum;
  }

  isReporting(nodeId: string, nowMs: number): boolean {
    return nowMs - (this.#reportedAtMs.get(nodeId) ?? Number.NEGATIVE_INFINITY) <= SILENT_AFTER_MS;
  }

  #noteReport(nodeId: string, endMs: number): void {
    this.#reportedAtMs.set(nodeId, Math.max(endMs, this.#reportedAtMs.get(nodeId) ?? endMs));
    // The period starts at the end of its first sample, because the other proxies' first samples start up to then.
    if (this.#covered === undefined || endMs - this.#covered.endMs > SILENT_AFTER_MS) {
      this.#covered = { startMs: endMs, endMs };
    } else this.#covered.endMs = Math.max(this.#covered.endMs, endMs);
  }

  #groupsOf(serviceId: string, route: string): RouteSeries {
    const routes = this.#services.get(serviceId) ?? new Map<string, RouteSeries>();
    this.#services.set(serviceId, routes);
    const groups = routes.get(route) ?? {};
    routes.set(route, groups);
    return groups;
  }

  *#select(serviceId: string, filter: TrafficFilter): Iterable<Series> {
    for (const [route, { stable, canary }] of this.#services.get(serviceId) ?? []) {
      if (filter.route !== undefined && filter.route !== route) continue;
      if (stable !== undefined && filter.canary !== true) yield stable;
      if (canary !== undefined && filter.canary !== false) yield canary;
    }
  }

  /** Frees the memory of idle routes and silent nodes. */
  #expire(nowMs: number): void {
    this.#expiredAtMs = nowMs;
    this.#queues.expire(nowMs);
    for (const serviceId of this.#services.keys()) {
      for (const series of this.#select(serviceId, {})) series.expire(nowMs);
    }
    for (const nodeId of this.#reportedAtMs.keys()) {
      if (!this.isReporting(nodeId, nowMs)) this.#reportedAtMs.delete(nodeId);
    }
  }
}

function floorToSlot(timeMs: number): number {
  return Math.floor(timeMs / SLOT_MS) * SLOT_MS;
}

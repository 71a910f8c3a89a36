import { aborted } from '../../../shared/async/abort.ts';
import type { Service, Visit } from '../../../shared/gen/shoal/v1/objects.ts';
import type { SampleBatch } from '../../../shared/gen/shoal/v1/peer.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import type { WatchableStore } from '../../store/types.ts';
import { type Counts, emptyCounts } from './counts.ts';
import type { ProbeDeps } from './probes.ts';
import { RouteChecker } from './route-checker.ts';
import type { RouteHealth } from './route-health.ts';
import { SLOT_MS } from './series.ts';
import { MAX_LAG_MS, SILENT_AFTER_MS, TrafficTable } from './table.ts';
import type { Target } from './targets.ts';
import type { QueueState, TrafficFilter, TrafficReader, TrafficWindow } from './types.ts';

export type TrafficMonitorDeps = ProbeDeps & Readonly<{ store: WatchableStore }>;

/** Collects the proxies' measurements on the leader. The measurements are discarded when leadership ends. */
export class TrafficMonitor implements TrafficReader {
  readonly #deps: TrafficMonitorDeps;
  readonly #visitListeners = new Set<(serviceId: string) => void>();
  /** The tasks that a proxy avoids, and the time of the last such report. The oldest report is first. */
  readonly #unresponsive = new Map<string, number>();
  #table: TrafficTable | undefined;
  #checker: RouteChecker | undefined;
  #leadingSinceMs = 0;

  constructor(deps: TrafficMonitorDeps) {
    this.#deps = deps;
  }

  /** Accepts samples until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const table = new TrafficTable((serviceId, route) => this.#hasRoute(serviceId, route));
    const checker = new RouteChecker(this.#deps, (id) => this.#notify(id), signal);
    this.#table = table;
    this.#checker = checker;
    this.#leadingSinceMs = this.#deps.clock.monotonicMs();
    const unsubscribe = this.#deps.store.onCommit(({ changes }) => {
      for (const change of changes) {
        if (change.table !== 'service') continue;
        table.prune(change.object.id);
        checker.prune(change.object.id);
      }
    });
    await aborted(signal);
    unsubscribe();
    this.#table = undefined;
    this.#checker = undefined;
    this.#unresponsive.clear();
  }

  get isLeading(): boolean {
    return this.#table !== undefined;
  }

  report({ nodes }: SampleBatch): void {
    const nowMs = this.#deps.clock.monotonicMs();
    for (const { nodeId, ageMs, samples } of nodes) {
      if (samples?.proxy === undefined) continue;
      this.#table?.add(nodeId, samples.proxy, nowMs - ageMs);
      this.#checker?.add(samples.proxy);
      for (const { serviceId, queue } of samples.proxy.routes)
        if (queue?.rejected) this.#notify(serviceId);
      for (const id of samples.proxy.unresponsive?.taskIds ?? []) this.#addUnresponsive(id, nowMs);
    }
    for (const id of this.#unresponsive.keys()) {
      if (this.isUnresponsive(id)) break;
      this.#unresponsive.delete(id);
    }
  }

  /** Reports whether a proxy avoids the task because it does not respond. */
  isUnresponsive(taskId: string): boolean {
    const atMs = this.#unresponsive.get(taskId);
    return atMs !== undefined && this.#deps.clock.monotonicMs() - atMs <= SILENT_AFTER_MS;
  }

  /** Returns undefined if this leader has seen neither a request nor a probe of the route. */
  healthOf(serviceId: string, route: string): RouteHealth | undefined {
    return this.#checker?.healthOf(serviceId, route);
  }

  /** See `RouteChecker`. The visits return undefined if no task is ready, or no node can send a probe. */
  async visit(service: Service, target: Target, signal: AbortSignal): Promise<Visit | undefined> {
    return this.#checker?.visit(service, target, signal);
  }

  async preview(service: Service, target: Target, signal: AbortSignal): Promise<Visit | undefined> {
    return this.#checker?.preview(service, target, signal);
  }

  /** Returns the visit of an address of the service that has not worked since. */
  failedVisit(service: Service): Visit | 'unknown' | undefined {
    return this.#checker ? this.#checker.failedVisits.of(service) : 'unknown';
  }

  /** Calls `listener` when `failedVisit` may have another result, a task becomes unresponsive, or a queue rejects requests. Returns a function that unsubscribes. */
  onVisit(listener: (serviceId: string) => void): () => void {
    this.#visitListeners.add(listener);
    return () => this.#visitListeners.delete(listener);
  }

  recent(
    serviceId: string,
    windowMs: number,
    filter: TrafficFilter = {},
  ): TrafficWindow | undefined {
    return this.#table?.recent(serviceId, windowMs, filter, this.#deps.clock.monotonicMs());
  }

  queue(serviceId: string, filter: TrafficFilter = {}): QueueState | undefined {
    return this.#table?.queue(serviceId, filter, this.#deps.clock.monotonicMs());
  }

  /** Like `recent`, but the window does not start before the wall-clock time `sinceMs`. */
  recentSince(
    serviceId: string,
    windowMs: number,
    filter: TrafficFilter,
    sinceMs: number,
  ): TrafficWindow | undefined {
    const maxMs = this.#deps.clock.now() - MAX_LAG_MS - sinceMs;
    return maxMs < SLOT_MS ? undefined : this.recent(serviceId, Math.min(windowMs, maxMs), filter);
  }

  /** Returns the traffic since this manager became the leader. */
  total(serviceId: string, filter: TrafficFilter = {}): Counts {
    return this.#table?.total(serviceId, filter) ?? emptyCounts();
  }

  /** Reports whether a node's proxy has sent no sample recently. A new leader first waits for the samples. */
  isSilent(nodeId: string): boolean {
    const nowMs = this.#deps.clock.monotonicMs();
    if (this.#table === undefined || nowMs - this.#leadingSinceMs <= SILENT_AFTER_MS) return false;
    return !this.#table.isReporting(nodeId, nowMs);
  }

  #addUnresponsive(taskId: string, nowMs: number): void {
    const task = this.isLeading ? this.#deps.store.get('task', taskId) : undefined;
    if (task === undefined) return;
    const isNew = !this.isUnresponsive(taskId);
    this.#unresponsive.delete(taskId);
    this.#unresponsive.set(taskId, nowMs);
    if (isNew) this.#notify(task.serviceId);
  }

  #notify(serviceId: string): void {
    for (const listener of this.#visitListeners) listener(serviceId);
  }

  #hasRoute(serviceId: string, route: string): boolean {
    const spec = this.#deps.store.get('service', serviceId)?.spec;
    return routesOfSpec(spec).some(({ name }) => name === route);
  }
}

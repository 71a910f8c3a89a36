import type { RouteSample } from '../../../shared/gen/shoal/v1/ingress.ts';
import type { QueueState, TrafficFilter } from './types.ts';

/** A proxy reports every second. An older sample is that of a proxy that has stopped reporting. */
const MAX_AGE_MS = 2_500;

type Entry = Readonly<{
  route: string;
  canary: boolean;
  waiting: number;
  arrivedPerSecond: number;
  answeredPerSecond: number;
  isSaturated: boolean;
}>;
type Report = Readonly<{
  endMs: number;
  windowMs: number;
  byService: ReadonlyMap<string, readonly Entry[]>;
}>;

/** Keeps each node's newest sample of the routes that have a limit. All times are on the monotonic clock. */
export class Queues {
  /** By node ID. Nodes without such a route are omitted. */
  readonly #reports = new Map<string, Report>();

  /** Replaces the node's previous sample. */
  set(nodeId: string, routes: readonly RouteSample[], windowMs: number, endMs: number): void {
    if (endMs < (this.#reports.get(nodeId)?.endMs ?? endMs)) return;
    const byService = new Map<string, Entry[]>();
    for (const { serviceId, route, canary, arrived = 0, requests, rejected = 0, queue } of routes) {
      if (queue === undefined) continue;
      const entries = byService.get(serviceId) ?? [];
      const arrivedPerSecond = (arrived * 1000) / windowMs;
      const { waiting, isSaturated } = queue;
      const answeredPerSecond =
        (Math.max(0, requests - rejected - queue.rejected) * 1000) / windowMs;
      entries.push({ route, canary, waiting, arrivedPerSecond, answeredPerSecond, isSaturated });
      byService.set(serviceId, entries);
    }
    if (byService.size === 0) this.#reports.delete(nodeId);
    else this.#reports.set(nodeId, { endMs, windowMs, byService });
  }

  /** See `TrafficReader.queue`. */
  of(serviceId: string, filter: TrafficFilter, nowMs: number): QueueState | undefined {
    this.expire(nowMs);
    const sum = { waiting: 0, arrivedPerSecond: 0, answeredPerSecond: 0, nodes: 0 };
    let [shortestMs, saturated] = [Infinity, 0];
    for (const { byService, windowMs } of this.#reports.values()) {
      const entries = (byService.get(serviceId) ?? []).filter(
        ({ route, canary }) =>
          (filter.route ?? route) === route && (filter.canary ?? canary) === canary,
      );
      if (entries.length === 0) continue;
      sum.nodes += 1;
      shortestMs = Math.min(shortestMs, windowMs);
      for (const { waiting, arrivedPerSecond, answeredPerSecond, isSaturated } of entries) {
        sum.waiting += waiting;
        sum.arrivedPerSecond += arrivedPerSecond;
        sum.answeredPerSecond += answeredPerSecond;
        if (isSaturated) saturated += waiting;
      }
    }
    const isSaturated = 2 * saturated > sum.waiting;
    return sum.nodes > 0 ? { ...sum, windowMs: shortestMs, isSaturated } : undefined;
  }

  /** Removes the samples of nodes that have stopped reporting. */
  expire(nowMs: number): void {
    for (const [nodeId, { endMs }] of this.#reports) {
      if (nowMs - endMs > MAX_AGE_MS) this.#reports.delete(nodeId);
    }
  }
}

import { TrafficMonitor } from '../../manager/integrations/traffic/monitor.ts';
import type { WatchableStore } from '../../manager/store/types.ts';
import { type AbandonedRequests, RouteSample } from '../../shared/gen/shoal/v1/ingress.ts';
import { silentLog } from '../../shared/log.ts';
import { CLIENT_GROUPS, LATENCY_BOUNDS_MS } from '../../shared/model/http/latency.ts';
import { ManualClock } from './manual-clock.ts';

/** The dependencies of a monitor whose nodes send no probes. */
export const NO_PROBES = {
  log: silentLog,
  getFromNode: () => Promise.reject(new Error('the node does not respond')),
};

/** Returns the histogram of the given latencies. */
export function histogramOf(latenciesMs: readonly number[]): number[] {
  const counts = LATENCY_BOUNDS_MS.map(() => 0);
  for (const latencyMs of latenciesMs) {
    const found = LATENCY_BOUNDS_MS.findIndex((boundMs) => latencyMs <= boundMs);
    const bucket = found < 0 ? counts.length - 1 : found;
    counts[bucket] = (counts[bucket] ?? 0) + 1;
  }
  return counts;
}

/** Returns `count` requests that were abandoned after `waitMs`. The clients, which are numbered from `first`, take turns. */
export function abandonedRequests(
  count: number,
  waitMs: number,
  clients = 1,
  first = 0,
): AbandonedRequests {
  const clientCounts: number[] = Array(CLIENT_GROUPS).fill(0);
  for (let request = 0; request < count; request++) {
    const group = (first + (request % clients)) % CLIENT_GROUPS;
    clientCounts[group] = (clientCounts[group] ?? 0) + 1;
  }
  return { waitCounts: histogramOf([waitMs]).map((one) => one * count), clientCounts };
}

/** Returns a sample of the default route of `web`, in which all requests took `latencyMs`. */
export function routeSample(fields: Partial<RouteSample>, latencyMs = 20): RouteSample {
  const latencyCounts = histogramOf([latencyMs]).map((count) => count * (fields.requests ?? 0));
  const arrived = (fields.requests ?? 0) + (fields.unanswered ?? 0);
  return RouteSample.fromPartial({
    serviceId: 'web',
    route: 'default',
    latencyCounts,
    arrived,
    ...fields,
  });
}

/** Returns a monitor whose clock stands still after the node `nodeId` has reported `routes` in each of 20 seconds. */
export async function measuredTraffic(
  store: WatchableStore,
  nodeId: string,
  routes: RouteSample[],
): Promise<TrafficMonitor> {
  const clock = new ManualClock();
  const traffic = new TrafficMonitor({ store, clock, ...NO_PROBES });
  void traffic.run(new AbortController().signal);
  const samples = { samples: [], knocks: [], proxy: { windowMs: 1_000, routes } };
  for (let second = 0; second < 20; second++) {
    await clock.advance(1_000);
    traffic.report({ nodes: [{ nodeId, ageMs: 0, samples }] });
  }
  return traffic;
}

import type { Metric } from '../../../shared/gen/shoal/v1/control.ts';
import { histogram, metric } from '../../../shared/metrics/metrics.ts';
import { LATENCY_BOUNDS_MS } from '../../../shared/model/http/latency.ts';
import type { ReadView } from '../../store/types.ts';
import { abandonedOf, type Counts, responsesOf, responsesWithin } from './counts.ts';
import type { TrafficMonitor } from './monitor.ts';
import { listRoutes } from './route-status.ts';

const BUCKETS_MS = [5, 25, 100, 250, 1_000, 2_500, 10_000];
/** Limits the number of series, and keeps the manager's metrics within the size of one message. */
const MAX_ROUTES = 1_000;

/** Returns the leader's metrics of the HTTP routes and proxies. A cluster without routes has none. */
export function routeMetrics(view: ReadView, traffic: TrafficMonitor): Metric[] {
  const { routes, proxies, problems } = listRoutes(view, traffic);
  if (routes.length === 0) return [];
  const rows = routes.slice(0, MAX_ROUTES).map((route) => ({
    labels: { service: route.serviceName, service_id: route.serviceId, route: route.name },
    route,
    total: traffic.total(route.serviceId, { route: route.name }),
  }));
  const each = (value: (row: (typeof rows)[number]) => number) =>
    rows.map((row) => [row.labels, value(row)] as const);
  return [
    metric('shoal_http_routes', routes.length),
    metric('shoal_http_proxies', proxies),
    metric('shoal_http_proxies_failing', problems.length),
    metric(
      'shoal_http_backends_ready',
      each(({ route }) => route.readyBackends),
    ),
    metric(
      'shoal_http_requests_total',
      each(({ total }) => total.requests),
    ),
    metric(
      'shoal_http_errors_total',
      each(({ total }) => total.errors),
    ),
    metric(
      'shoal_http_abandoned_total',
      each(({ total }) => Math.round(abandonedOf(total))),
    ),
    metric(
      'shoal_http_queue_waiting',
      each(({ route }) => route.traffic?.waiting ?? 0),
    ),
    metric(
      'shoal_http_queue_rejected_total',
      each(({ total }) => total.shed),
    ),
    metric(
      'shoal_http_in_progress_seconds_total',
      each(({ total }) => total.busyMs / 1000),
    ),
    histogram(
      'shoal_http_response_duration_seconds',
      rows.map(({ labels, total }) => [labels, distributionOf(total)]),
    ),
  ];
}

function distributionOf(total: Counts) {
  const sumMs = LATENCY_BOUNDS_MS.reduce((sum, upperMs, bucket) => {
    const middleMs = ((LATENCY_BOUNDS_MS[bucket - 1] ?? 0) + upperMs) / 2;
    return sum + middleMs * (total.latency[bucket] ?? 0);
  }, 0);
  return {
    buckets: BUCKETS_MS.map((ms) => [ms / 1000, Math.round(responsesWithin(total, ms))] as const),
    count: Math.round(responsesOf(total)),
    sum: sumMs / 1000,
  };
}

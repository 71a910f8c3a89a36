import { RouteSample } from '../../../shared/gen/shoal/v1/ingress.ts';
import { LATENCY_BOUNDS_MS } from '../../../shared/model/http/latency.ts';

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

/** Returns a sample of the default route of `web`, in which all requests took `latencyMs`. */
export function routeSample(fields: Partial<RouteSample>, latencyMs = 20): RouteSample {
  const latencyCounts = histogramOf([latencyMs]).map((count) => count * (fields.requests ?? 0));
  return RouteSample.fromPartial({ serviceId: 'web', route: 'default', latencyCounts, ...fields });
}

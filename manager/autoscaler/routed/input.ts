import { latencyQuantileMs } from '../../integrations/traffic/counts.ts';
import type { TrafficReader, TrafficWindow } from '../../integrations/traffic/types.ts';
import type { Windows } from '../signals.ts';
import type { MetricInput } from '../types.ts';
import { LONG_WINDOW_MS, type RouteWindow, SHORT_WINDOW_MS } from './windows.ts';

/** Width of the percentile's confidence interval, in standard deviations. */
const CONFIDENCE = 2.5;
/** No percentile is inferred from fewer responses than this. */
const MIN_RESPONSES = 8;

/** Summarizes a service's traffic for a decision. `percentile` is a fraction. */
export function routedInput(
  traffic: TrafficReader,
  serviceId: string,
  { fastMs, stableMs }: Windows,
  percentile: number,
): MetricInput {
  const [fast, short, stable, long] = [fastMs, SHORT_WINDOW_MS, stableMs, LONG_WINDOW_MS].map(
    (lengthMs) => {
      const window = traffic.recent(serviceId, lengthMs);
      return window && summarize(window, percentile);
    },
  );
  const windows = fast && short && stable && long && { fast, short, stable, long };
  return { kind: 'routed', windows };
}

function summarize(window: TrafficWindow, percentile: number): RouteWindow {
  const { counts, requestsPerSecond, errorsPerSecond } = window;
  // A proxy records no latency for a request that times out. While most requests fail without one, their mean duration
  // (by Little's law) is used as a lower bound. Otherwise a service in which every request times out would look idle.
  const isFailing = counts.errors >= Math.max(MIN_RESPONSES, counts.requests / 2, 2 * counts.timed);
  const meanMs = isFailing ? counts.busyMs / counts.requests : 0;
  const timed = isFailing ? Math.max(counts.timed, counts.errors) : counts.timed;
  const at = (quantile: number) =>
    rounded(Math.max(meanMs, latencyQuantileMs(counts, quantile) ?? 0));
  const uncertainty = CONFIDENCE * Math.sqrt((percentile * (1 - percentile)) / timed) + 2 / timed;
  const hasBound = timed >= MIN_RESPONSES && uncertainty < percentile;
  return {
    lengthMs: window.windowMs,
    rate: rounded(requestsPerSecond),
    served: rounded(Math.max(0, requestsPerSecond - errorsPerSecond)),
    concurrent: rounded(window.concurrent),
    timed: rounded(timed),
    latencyMs: at(percentile),
    lowerBoundMs: hasBound ? at(percentile - uncertainty) : 0,
    medianMs: at(0.5),
  };
}

/** Keeps four significant digits, because decision inputs are stored as text. */
function rounded(value: number): number {
  return Number(value.toPrecision(4));
}

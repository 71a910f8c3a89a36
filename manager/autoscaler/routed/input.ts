import { nsToMs } from '../../../shared/docker/units.ts';
import type { AutoscaleMetric } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { DEFAULT_LATENCY_PERCENTILE } from '../../../shared/model/autoscale/autoscale.ts';
import { LATENCY_BOUNDS_MS } from '../../../shared/model/http/latency.ts';
import {
  abandonedOf,
  type Counts,
  EARLY_LEAVE_MS,
  largestClientShare,
  latencyQuantileMs,
  responsesOf,
  responsesWithin,
} from '../../integrations/traffic/counts.ts';
import type { TrafficReader, TrafficWindow } from '../../integrations/traffic/types.ts';
import type { Windows } from '../signals.ts';
import type { MetricInput } from '../types.ts';
import {
  LONG_WINDOW_MS,
  MIN_RESPONSES,
  type RouteWindow,
  SHORT_WINDOW_MS,
  uncertaintyOf,
} from './windows.ts';

/** A request that takes longer than `targetMs` is a miss. `percentile` is the fraction that must not miss. */
export type MissRule = Readonly<{ targetMs?: number; percentile: number }>;

/** Abandoned requests are attributed to one client if it has this share of them. */
const ONE_CLIENT_SHARE = 0.7;

export function missRuleOf({ kind }: AutoscaleMetric): MissRule {
  if (kind?.$case !== 'latency') return { percentile: DEFAULT_LATENCY_PERCENTILE };
  const { targetNs, percentile = DEFAULT_LATENCY_PERCENTILE } = kind.value;
  return { targetMs: nsToMs(targetNs), percentile };
}

/** Summarizes a service's traffic for a decision. */
export function routedInput(
  traffic: TrafficReader,
  serviceId: string,
  { fastMs, stableMs }: Windows,
  rule: MissRule,
): MetricInput {
  const [fast, short, stable, long] = [fastMs, SHORT_WINDOW_MS, stableMs, LONG_WINDOW_MS].map(
    (lengthMs) => traffic.recent(serviceId, lengthMs),
  );
  if (!fast || !short || !stable || !long) return { kind: 'routed', windows: undefined };
  const windows = {
    fast: summarize(fast, rule),
    short: summarize(short, rule),
    stable: summarize(stable, rule),
    long: summarize(long, rule),
  };
  const isOneClient = [short, long].some(({ counts }) => isFromOneClient(counts, rule));
  return { kind: 'routed', windows, ...(isOneClient && { isOneClient }) };
}

function isFromOneClient(counts: Counts, { percentile }: MissRule): boolean {
  const abandoned = abandonedOf(counts);
  const matters =
    abandoned >= Math.max(MIN_RESPONSES, (1 - percentile) * (abandoned + counts.requests));
  return matters && largestClientShare(counts) >= ONE_CLIENT_SHARE;
}

function summarize(window: TrafficWindow, { targetMs, percentile }: MissRule): RouteWindow {
  const { counts, requestsPerSecond, errorsPerSecond, windowMs } = window;
  const { latency, late } = withLateAbandoned(counts, targetMs ?? EARLY_LEAVE_MS);
  // A proxy records no latency for a request that times out. While most requests fail without one, their mean duration
  // (by Little's law) is used as a lower bound. Otherwise a service in which every request times out would look idle.
  const isFailing = counts.errors >= Math.max(MIN_RESPONSES, counts.requests / 2, 2 * counts.timed);
  const meanMs = isFailing ? counts.busyMs / (counts.requests + late) : 0;
  const timed = (isFailing ? Math.max(counts.timed, counts.errors) : counts.timed) + late;
  const at = (quantile: number) =>
    rounded(Math.max(meanMs, latencyQuantileMs({ latency }, quantile) ?? 0));
  const uncertainty = uncertaintyOf(percentile, timed);
  const hasBound = timed >= MIN_RESPONSES && uncertainty < percentile;
  const perSecond = (count: number) => (count * 1000) / windowMs;
  const shareOf = (count: number, total = counts.requests + late) =>
    count > 0 ? rounded(Math.min(1, count / total)) : 0;
  const measured = responsesOf({ latency });
  const slow =
    targetMs === undefined
      ? shareOf(late)
      : meanMs > targetMs
        ? 1
        : shareOf(measured - responsesWithin({ latency }, targetMs), measured);
  const failed = Math.max(errorsPerSecond, perSecond(counts.rejected));
  const medianMs = at(0.5);
  const hasFewAnswers = isFailing || counts.timed === 0;
  return {
    lengthMs: windowMs,
    rate: rounded(requestsPerSecond + perSecond(late)),
    served: rounded(Math.max(0, requestsPerSecond - failed)),
    concurrent: rounded(window.concurrent),
    timed: rounded(timed),
    latencyMs: at(percentile),
    lowerBoundMs: hasBound ? at(percentile - uncertainty) : 0,
    medianMs,
    answeredMs: hasFewAnswers ? medianMs : rounded(latencyQuantileMs(counts, 0.5) ?? 0),
    abandoned: shareOf(late),
    rejected: shareOf(counts.rejected),
    missed: rounded(Math.min(1, slow + shareOf(counts.rejected))),
  };
}

/**
 * Adds the requests that were abandoned after the target time to the histogram. The time that a client has waited is a
 * lower bound of the latency. A bucket counts only if it lies entirely above the target.
 */
function withLateAbandoned(
  { latency, abandoned }: Counts,
  targetMs: number,
): Readonly<{ latency: Float64Array; late: number }> {
  if (abandoned === undefined) return { latency, late: 0 };
  let late = 0;
  const sum = latency.map((count, bucket) => {
    const isLate = (LATENCY_BOUNDS_MS[bucket - 1] ?? 0) >= targetMs;
    const added = isLate ? (abandoned.latency[bucket] ?? 0) : 0;
    late += added;
    return count + added;
  });
  return { latency: sum, late };
}

/** Keeps four significant digits, because decision inputs are stored as text. */
function rounded(value: number): number {
  return Number(value.toPrecision(4));
}

import type { MissRule } from '../../../shared/model/autoscale/autoscale.ts';
import * as histogram from '../../integrations/traffic/counts.ts';
import type { TrafficReader, TrafficWindow } from '../../integrations/traffic/types.ts';
import { rounded } from '../recorded-inputs.ts';
import type { Windows } from '../signals.ts';
import type { MetricInput } from '../types.ts';
import { FEW, MARGIN, WINDOW_MS } from './windows.ts';

/** Summarizes a service's traffic for a decision. */
export function routedInput(
  traffic: TrafficReader,
  serviceId: string,
  { fastMs, stableMs }: Windows,
  rule: MissRule,
): MetricInput {
  const lengths = [fastMs, WINDOW_MS.short, stableMs, WINDOW_MS.long];
  const all = lengths.flatMap((lengthMs) => traffic.recent(serviceId, lengthMs) ?? []);
  const [fast, short, stable, long] = all.map((window) => summarize(window, rule));
  if (!fast || !short || !stable || !long) return { kind: 'routed', windows: undefined };
  const queue = traffic.queue(serviceId);
  const isOneClient = all.some(({ counts }) => {
    const abandoned = histogram.abandonedOf(counts);
    const budget = (1 - rule.percentile) * (abandoned + counts.requests - counts.shed);
    return abandoned >= Math.max(FEW, budget) && histogram.isOneClient(counts);
  });
  const windows = { fast, short, stable, long, ...(queue && queue.waiting > 0 && { queue }) };
  return { kind: 'routed', windows, ...(isOneClient && { isOneClient }) };
}

function summarize(window: TrafficWindow, { targetMs = Infinity, percentile }: MissRule) {
  const { counts, windowMs } = window;
  const { arrived, requests, errors, rejected, shed, timed } = counts;
  // A client that leaves before the target time is no miss, unless many do so in an overload, or most of them do.
  const all = histogram.withAbandoned(counts, Math.min(targetMs, histogram.EARLY_LEAVE_MS));
  const isCommon = all.abandoned > requests || shed + counts.saturatedMs > 0;
  const isCounted = targetMs === Infinity || (isCommon && !histogram.isOneClient(counts));
  const waits = isCounted ? all : histogram.withAbandoned(counts, targetMs);
  // A request that times out has no latency. Neither have most responses of a busy proxy, but those succeed.
  const untimed = timed < requests - errors ? 0 : Math.min(errors, requests - timed);
  const unserved = rejected + Math.max(shed, untimed);
  const answered = Math.max(0, requests - unserved);
  const ended = requests + waits.abandoned;
  const within = histogram.responsesWithin(counts, targetMs);
  const quick = timed > 0 ? within / histogram.responsesOf(counts) : 1;
  const perSecond = (count: number) => rounded((Math.max(0, count) * 1000) / windowMs);
  const shareOf = (count: number, total = ended) => rounded(Math.max(0, count / total) || 0);
  const medianMs = rounded(histogram.latencyQuantileMs(counts, 0.5) ?? 0);
  const latencyMs = rounded(histogram.latencyQuantileMs(waits, percentile) ?? 0);
  const boundMs = Math.min(1.1 * histogram.totalLatencyMs(counts), MARGIN * ended * latencyMs);
  const quickMs = unserved <= requests / 100 && histogram.besideClusterMs(counts, waits, targetMs);
  return {
    lengthMs: windowMs,
    arrivals: perSecond(arrived - histogram.abandonedOf(counts) + waits.abandoned),
    rate: perSecond(ended),
    answered: perSecond(answered),
    failed: shareOf(Math.min(answered, errors - unserved), answered),
    concurrent: rounded(window.concurrent),
    busy: rounded(Math.min(Math.max(counts.busyMs, ended * medianMs), boundMs) / windowMs),
    ...(quickMs && { quickBusy: rounded(quickMs / windowMs) }),
    timed: rounded(timed),
    medianMs,
    latencyMs,
    abandoned: shareOf(waits.abandoned),
    rejected: shareOf(rejected),
    shed: shareOf(shed),
    lost: shareOf(ended - answered),
    missed: shareOf(ended - answered * quick),
    isSaturated: counts.saturatedMs >= windowMs / 2,
  };
}

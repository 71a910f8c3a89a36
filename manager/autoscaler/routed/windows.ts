import type { OperatingPoint } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { FilledAutoscaleSpec } from '../../../shared/model/autoscale/autoscale.ts';
import { MAX_LAG_MS } from '../../integrations/traffic/table.ts';
import type { QueueState } from '../../integrations/traffic/types.ts';
import type { Fleet } from '../trial/objective.ts';

/** A summary of a service's traffic through the proxies in one window. Rates are per second. */
export type RouteWindow = Readonly<{
  lengthMs: number;
  /** Requests that began, and that ended. Both omit those whose client left before the target time. */
  arrivals: number;
  rate: number;
  /** Responses of tasks except rejections, and the fraction of them that were errors. */
  answered: number;
  failed: number;
  /** Mean numbers of requests in progress. Little's law bounds `busy`, so it omits WebSockets and abandoned requests. */
  concurrent: number;
  busy: number;
  /** `busy` without the misses. It is set if those are a minority that delays nobody, such as long polls. */
  quickBusy?: number;
  /** Number of measured responses, and their median latency. A WebSocket is measured when it opens. */
  timed: number;
  medianMs: number;
  /** The metric's percentile. An abandoned request counts with the time that its client waited. */
  latencyMs: number;
  /** Fractions of `rate`. `lost` also has those that were shed or timed out, and `missed` also the slow ones. */
  abandoned: number;
  rejected: number;
  /** The proxies' queues have rejected these, whereas tasks have sent `rejected`. Records of earlier versions lack it. */
  shed?: number;
  lost: number;
  missed: number;
  /** True if the proxies have held requests back from tasks that worked at their capacity. */
  isSaturated: boolean;
}>;

/** The windows of one decision, and the proxies' newest samples if requests wait. Windows are shorter on a new leader. */
export type RouteWindows = Readonly<Record<Length, RouteWindow> & { queue?: QueueState }>;
type Length = 'fast' | 'short' | 'stable' | 'long';

/** The inputs of one evaluation. `target` is in milliseconds, or in requests in progress per task. */
export type Situation = Fleet &
  Readonly<{
    isLatency: boolean;
    target: number;
    /** A response that takes longer than this has waited for a task. */
    slowMs: number;
    /** The fraction of the requests that are allowed to miss the target. */
    missBudget: number;
    rules: FilledAutoscaleSpec;
    windows: RouteWindows;
    /** The stable window, or the long one if the service has few requests. */
    current: RouteWindow;
    warmupMs: number;
    updating: boolean;
    /** True if one client's abandoned requests explain the misses. */
    isFlood: boolean;
  }>;

type Point = OperatingPoint & { demand: number };
/** `showsCapacity` is false if the tasks may have been idle, or have worked for clients that had left. */
export type Measurement = { point: Point; showsCapacity: boolean; window?: RouteWindow };

/** A task is given this fraction of its capacity. */
export const UTILIZATION = 0.75;
export const WINDOW_MS = { short: 5_000, long: 60_000 } as const;
/** How long a capacity or a peak applies. A brief outage of a dependency can look like a capacity that is not confirmed. */
export const MEMORY_MS = { measured: 86_400_000, unconfirmed: 600_000 } as const;
/** Nothing is inferred from fewer than `FEW` requests, and a percentile needs `ENOUGH`. */
export const FEW = 8;
export const ENOUGH = 30;
/** If a smaller share of the requests misses the target, the others were served as they arrived. */
export const RARE = 1 / 3;
/** A value is clearly above or below another one if they differ by this factor, or by this many standard deviations. */
export const MARGIN = 2;

/** Returns the windows that began after `sinceMs`, shortest first. */
export function windowsSince({ windows, nowMs }: Situation, sinceMs: number): RouteWindow[] {
  return [windows.fast, windows.short, windows.stable, windows.long]
    .filter(({ lengthMs }) => nowMs - MAX_LAG_MS - lengthMs >= sinceMs)
    .sort((a, b) => a.lengthMs - b.lengthMs);
}

export function pointOf(window: RouteWindow, replicas = 1, waiting = 0): Point {
  const { arrivals: demand, answered: rate, timed, missed, failed, medianMs: latencyMs } = window;
  const size = { timed, responses: Math.round(countIn(rate, window)), windowMs: window.lengthMs };
  return { replicas, demand, rate, waiting, latencyMs, missed, failed, ...size };
}

export const countIn = (rate: number, { lengthMs }: RouteWindow) => (rate * lengthMs) / 1000;
/** Returns the standard deviation of a count of random events, as a fraction of the count. */
export const noiseOf = (count: number) => 1 / Math.sqrt(Math.max(1, count));

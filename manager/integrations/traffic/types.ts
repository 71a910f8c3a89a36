import type { Counts } from './counts.ts';

/** The traffic through all proxies during a window. */
export type TrafficWindow = Readonly<{
  /** The window's length. It is shorter than requested if the proxies have not reported for long enough. */
  windowMs: number;
  requestsPerSecond: number;
  errorsPerSecond: number;
  /** Mean number of requests in progress, including held requests and open WebSockets. */
  concurrent: number;
  /** Pass this to `latencyQuantileMs` for a percentile. */
  counts: Readonly<Counts>;
}>;

/** The newest state of the queues of all proxies that limit a service's requests per task. */
export type QueueState = Readonly<{
  waiting: number;
  /** The arrival rate at these proxies. It omits the proxies that have no limit. */
  arrivedPerSecond: number;
  /** The rate of the tasks' responses through these proxies, without rejections. */
  answeredPerSecond: number;
  /** The length of the shortest sample. */
  windowMs: number;
  /** True if most requests wait for tasks that work at their capacity. */
  isSaturated: boolean;
  /** The number of these proxies. */
  nodes: number;
}>;

/** Selects a part of a service's traffic. An omitted field matches everything. */
export type TrafficFilter = Readonly<{ route?: string; canary?: boolean }>;

export interface TrafficReader {
  /**
   * Returns a service's traffic in the latest window of up to 60 s that all proxies have had time to report. The window
   * ends about 2 s ago. A service without traffic has zeros. The result is undefined if the traffic is unknown, because
   * this manager has only just become the leader or no proxy has reported for 10 s.
   */
  recent(serviceId: string, windowMs: number, filter?: TrafficFilter): TrafficWindow | undefined;
  /** Returns the sums over each proxy's newest sample, without the delay of `recent`, or undefined if no proxy has a limit. */
  queue(serviceId: string, filter?: TrafficFilter): QueueState | undefined;
}

/** Time for which a request occupies a task's only worker. */
export const WORK_MS = 100;
/** Time from the start of a task until it listens. */
export const START_MS = 2_000;
/** Duration of the steady load before a burst. */
export const STEADY_S = 60;

export type Scenario = Readonly<{
  name: string;
  /** Visitors per second before the burst. With 0, the service has no task when the burst begins. */
  steadyRate: number;
  /** Visitors per second during the burst. */
  rate: number;
  seconds: number;
  /** How long a visitor waits for each response. */
  patienceMs: number;
  /** Maximum number of requests per visitor. */
  attempts: number;
  /** Number of waiting requests at which a task responds with 503. By default, its queue is unbounded. */
  backlog?: number;
}>;

const FROM_ZERO = { steadyRate: 0, rate: 30, seconds: 180, patienceMs: 5_000, attempts: 1 };
const FROM_STEADY = { ...FROM_ZERO, steadyRate: 6, rate: 60 };

export const SCENARIOS: readonly Scenario[] = [
  // The longest scenario starts first, so that the others can run beside it.
  { ...FROM_ZERO, name: 'lasting', seconds: 600 },
  { ...FROM_STEADY, name: 'steady-5s' },
  { ...FROM_STEADY, name: 'steady-2s', patienceMs: 2_000 },
  // With this backlog, every accepted request meets the latency target, so only the rejections show the overload.
  { ...FROM_STEADY, name: 'rejects', steadyRate: 2, rate: 30, backlog: 1 },
  { ...FROM_ZERO, name: 'zero-5s' },
  { ...FROM_ZERO, name: 'zero-2s', patienceMs: 2_000 },
  { ...FROM_ZERO, name: 'retries', patienceMs: 2_000, attempts: 3 },
  { ...FROM_ZERO, name: 'large', rate: 120 },
];

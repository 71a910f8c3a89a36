import type { AppName } from './apps.ts';

export const STATIC_FILES_PER_PAGE = 2;
/** Number of WebSockets or long polls in the scenarios that have them. */
export const STREAMS = 100;
const SLOW_START_S = 12;
/** The unit of the load for a server whose capacity is unbounded, in pages per second. */
const ASYNCHRONOUS_UNIT = 10;

/** `load` is a multiple of the measured capacity of one task. */
export type Phase = Readonly<{ load: number; seconds: number }>;

export type Scenario = Readonly<{
  name: string;
  /** Selects the figures and their bounds. */
  kind: 'burst' | 'settle' | 'zero' | 'overload' | 'normal' | 'dependency';
  app: AppName;
  before: Phase;
  /** The measured phase. All times are relative to its start. */
  during: Phase;
  after: Phase;
  /** Number of tasks at the start. */
  replicas: number;
  /** Replace the bounds in the README's file. */
  min?: number;
  max?: number;
  /** Time for which a task does not listen after its start. */
  delayS: number;
  patienceS: number;
  /** Sends 90% of the requests to one proxy. */
  isUneven?: boolean;
  streams?: 'sockets' | 'polls';
  /** Number of requests that arrive at the same time. */
  groupSize?: number;
  /** Time for which the pages of the measured phase wait. */
  slowWaitMs?: number;
}>;

const NONE: Phase = { load: 0, seconds: 0 };
const STEADY_S = 20;
const BASE = { before: NONE, after: NONE, replicas: 1, delayS: 0, patienceS: 5 };

function burst(name: string, app: AppName, more: Partial<Scenario> = {}): Scenario {
  const before = { load: 0.25, seconds: STEADY_S };
  return { ...BASE, name, kind: 'burst', app, before, during: { load: 2.5, seconds: 60 }, ...more };
}

function zero(name: string, app: AppName, more: Partial<Scenario> = {}): Scenario {
  return burst(name, app, { kind: 'zero', before: NONE, replicas: 0, ...more });
}

function overload(
  name: string,
  app: AppName,
  factor: number,
  patienceS: number,
  more: Partial<Scenario> = {},
): Scenario {
  const { max = 2 } = more;
  const steady = { load: 0.5 * max, seconds: STEADY_S };
  // The overload must continue well after the first visitors have left. That wastes one or two seconds of work once.
  const seconds = patienceS >= 10 ? 60 : 30;
  const during = { load: factor * max, seconds };
  const phases = { before: steady, during, after: steady };
  const tasks = { replicas: max, max };
  return { ...BASE, ...phases, ...tasks, name, kind: 'overload', app, patienceS, ...more };
}

function normal(name: string, app: AppName): Scenario {
  const phases = { before: { load: 1, seconds: 5 }, during: { load: 1, seconds: 30 } };
  return { ...BASE, ...phases, name, kind: 'normal', app, replicas: 3 };
}

function dependency(name: string, more: Partial<Scenario> = {}): Scenario {
  const phases = { before: { load: 1, seconds: STEADY_S }, during: { load: 1, seconds: 60 } };
  return { ...BASE, ...phases, name, kind: 'dependency', app: 'node', slowWaitMs: 3_000, ...more };
}

export const SCENARIOS: readonly Scenario[] = [
  burst('burst-gunicorn', 'gunicorn'),
  burst('burst-gthread-cpu', 'gthread-cpu'),
  burst('burst-php-cpu', 'php-cpu'),
  burst('burst-node', 'node'),
  burst('burst-slow-php', 'php', { delayS: SLOW_START_S }),
  // The last step is checked after about a minute, and its surplus stays for the 90 s of the stabilization window.
  burst('burst-500ms', 'gunicorn-500ms', { kind: 'settle', during: { load: 2.5, seconds: 240 } }),
  zero('zero-php-cpu', 'php-cpu'),
  zero('zero-slow-gunicorn', 'gunicorn', { delayS: SLOW_START_S }),
  // The scenarios with the most requests have one task, so that more scenarios fit on the machine.
  overload('overload-gunicorn', 'gunicorn', 5, 2, { max: 1, isUneven: true }),
  overload('overload-gthread-cpu', 'gthread-cpu', 3, 5),
  overload('overload-php', 'php', 1.5, 10),
  overload('overload-php-cpu', 'php-cpu', 2, 2, { isUneven: true }),
  overload('overload-node-cpu', 'node-cpu', 5, 10, { max: 1 }),
  overload('sockets-node-pool', 'node-pool', 2, 2, { max: 1, streams: 'sockets', isUneven: true }),
  overload('polls-node-pool', 'node-pool', 2, 5, { max: 1, streams: 'polls' }),
  overload('polls-node-cpu', 'node-cpu', 2, 5, { streams: 'polls' }),
  normal('normal-gunicorn-cpu', 'gunicorn-cpu'),
  normal('normal-php', 'php'),
  normal('normal-node', 'node'),
  dependency('dependency-steady'),
  dependency('dependency-groups', { groupSize: 30 }),
];

/** Returns the pages per second of a phase. */
export function rateOf({ load }: Phase, capacity: number): number {
  return load * (Number.isFinite(capacity) ? capacity : ASYNCHRONOUS_UNIT);
}

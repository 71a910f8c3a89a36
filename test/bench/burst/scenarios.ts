import type { AppName } from './apps.ts';

export const STATIC_FILES_PER_PAGE = 2;
const SLOW_START_S = 12;
/** The unit of the load for a server whose capacity is unbounded, in pages per second. */
const ASYNCHRONOUS_UNIT = 10;

/** `load` is a multiple of the measured capacity of one task. */
export type Phase = Readonly<{ load: number; seconds: number }>;

/** A further kind of page in the measured phase. */
export type ExtraPage = Readonly<{
  name: string;
  path: string;
  perSecond: number;
  /** Number of pages that arrive at the same time. */
  groupSize?: number;
  uploadBytes?: number;
}>;

export type Scenario = Readonly<{
  name: string;
  /** Selects the figures and their bounds. */
  kind: 'burst' | 'settle' | 'zero' | 'overload' | 'normal' | 'dependency' | 'mix';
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
  streams?: 'sockets' | 'polls' | 'calls';
  extras?: readonly ExtraPage[];
  /** Whether a second service with `queue: false` receives the same requests at the same time. */
  hasTwin?: boolean;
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

/** Traffic that is no overload, so a service without a queue serves it. */
function mix(
  name: string,
  app: AppName,
  extras: readonly ExtraPage[],
  more: Partial<Scenario> = {},
): Scenario {
  const phases = { before: { load: 1, seconds: STEADY_S }, during: { load: 1, seconds: 35 } };
  const tasks = { replicas: 2, min: 2, max: 2 };
  return { ...BASE, ...phases, ...tasks, name, kind: 'mix', app, extras, hasTwin: true, ...more };
}

const waiting = (name: string, waitMs: number, perSecond: number): ExtraPage => ({
  name,
  path: `/page?${waitMs}`,
  perSecond,
});
const atLoad = (load: number) => ({
  before: { load, seconds: STEADY_S },
  during: { load, seconds: 35 },
});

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
  overload('overload-puma', 'puma', 2, 5, { max: 1 }),
  overload('overload-go-cpu', 'go-cpu', 3, 5, { max: 1 }),
  overload('sockets-node-pool', 'node-pool', 2, 2, { max: 1, streams: 'sockets', isUneven: true }),
  overload('polls-node-pool', 'node-pool', 2, 5, { max: 1, streams: 'polls' }),
  overload('polls-node-cpu', 'node-cpu', 2, 5, { streams: 'polls' }),
  normal('normal-gunicorn-cpu', 'gunicorn-cpu'),
  normal('normal-php', 'php'),
  normal('normal-node', 'node'),
  dependency('dependency-steady'),
  dependency('dependency-groups', { groupSize: 30 }),
  mix('mix-slow-pages', 'node', [waiting('slow pages', 3_000, 50)], { max: 4 }),
  mix('mix-open-calls', 'node', [], { streams: 'calls' }),
  mix('mix-own-route', 'node', [{ name: 'rendered pages', path: '/render', perSecond: 30 }]),
  mix('mix-from-zero', 'node', [waiting('slow pages', 3_000, 30)], {
    before: NONE,
    replicas: 0,
    min: 0,
  }),
  mix('mix-uploads', 'node', [
    { name: 'uploads', path: '/upload?3000', perSecond: 10, uploadBytes: 300_000 },
  ]),
  mix('mix-hanging', 'node', [
    waiting('hanging pages', 600_000, 30),
    waiting('slow pages', 2_000, 5),
  ]),
  mix('mix-spikes', 'gunicorn', [{ ...waiting('pages in groups', 80, 5), groupSize: 25 }]),
  mix('mix-reports', 'gthread', [waiting('reports', 2_000, 6)], atLoad(0.1)),
  mix('mix-background', 'go-background', [waiting('slow pages', 2_000, 20)]),
];

/** Returns the pages per second of a phase. */
export function rateOf({ load }: Phase, capacity: number): number {
  return load * (Number.isFinite(capacity) ? capacity : ASYNCHRONOUS_UNIT);
}

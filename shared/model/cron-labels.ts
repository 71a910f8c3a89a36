import type { ServiceSpec } from '../gen/shoal/v1/objects.ts';
import { nearest } from '../nearest.ts';
import { nextTime, parseCron, type ZonedCron } from './cron.ts';
import { parseDuration } from './duration.ts';
import { isJob } from './jobs.ts';
import { isTimeZone } from './time-zone.ts';

/** A job says in labels when it runs: `cron.schedule=0 3 * * *`. Labels are what stock clients carry. */
export const CRON_PREFIX = 'cron.';

const CONCURRENCY = ['allow', 'forbid', 'replace'] as const;
const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;
const MOST_KEPT = 100;

export type CronSettings = ZonedCron &
  Readonly<{
    /** What becomes of a run when the one before it is not over. */
    concurrency: (typeof CONCURRENCY)[number];
    /** A run that nobody could start in time is started up to so much later. */
    catchUpMs: number;
    /** Runs that are over and kept, beside the newest one. */
    keepCompleted: number;
    keepFailed: number;
    suspend: boolean;
  }>;

type Labels = Readonly<Record<string, string>>;
export type CronResult =
  | Readonly<{ ok: true; settings: CronSettings }>
  /** Each names its label. */
  | Readonly<{ ok: false; errors: readonly string[] }>;

/** A label's value; undefined: it is not right, which `expected` says. */
type Words<T> = Readonly<{ read: (text: string) => T | undefined; expected: string; otherwise: T }>;

const kept = (otherwise: number): Words<number> => ({
  read: (text) => (/^\d{1,3}$/.test(text) && Number(text) <= MOST_KEPT ? Number(text) : undefined),
  expected: `a number of runs from 0 to ${MOST_KEPT}`,
  otherwise,
});

const WORDS = {
  'time-zone': {
    read: (text) => (text !== '' && isTimeZone(text) ? text : undefined),
    expected: 'an IANA name, for example Europe/Berlin',
    otherwise: '',
  } satisfies Words<string>,
  concurrency: {
    read: (text) => CONCURRENCY.find((word) => word === text),
    expected: CONCURRENCY.join(', '),
    otherwise: 'forbid',
  } satisfies Words<CronSettings['concurrency']>,
  'catch-up': {
    read(text) {
      const lengthMs = parseDuration(text);
      return lengthMs !== undefined && lengthMs >= MINUTE_MS && lengthMs <= 31 * DAY_MS
        ? lengthMs
        : undefined;
    },
    expected: 'a duration from 1m to 744h, for example 1h',
    otherwise: 10 * MINUTE_MS,
  } satisfies Words<number>,
  // Kubernetes' defaults.
  'keep-completed': kept(3),
  'keep-failed': kept(1),
  suspend: {
    read: (text) => (text === 'true' ? true : text === 'false' ? false : undefined),
    expected: 'true or false',
    otherwise: false,
  } satisfies Words<boolean>,
};
export type CronLabel = `${typeof CRON_PREFIX}${'schedule' | keyof typeof WORDS}`;
const KEYS = ['schedule', ...Object.keys(WORDS)];

/** When the labels say that a job runs; undefined: they say nothing of it. */
export function parseCronLabels(labels: Labels): CronResult | undefined {
  const own = Object.keys(labels).filter((label) => label.startsWith(CRON_PREFIX));
  if (own.length === 0) return undefined;
  const errors = own
    .map((label) => label.slice(CRON_PREFIX.length))
    .filter((key) => !KEYS.includes(key))
    .map((key) => unknownLabel(key));
  const read = <T>(key: keyof typeof WORDS, words: Words<T>): T => {
    const text = labels[`${CRON_PREFIX}${key}`];
    if (text === undefined) return words.otherwise;
    const value = words.read(text.trim());
    if (value === undefined) errors.push(wrong(key, text, `use ${words.expected}`));
    return value ?? words.otherwise;
  };
  const timezone = read('time-zone', WORDS['time-zone']);
  const cron = readSchedule(labels[`${CRON_PREFIX}schedule`], errors);
  const settings = {
    timezone,
    concurrency: read('concurrency', WORDS.concurrency),
    catchUpMs: read('catch-up', WORDS['catch-up']),
    keepCompleted: read('keep-completed', WORDS['keep-completed']),
    keepFailed: read('keep-failed', WORDS['keep-failed']),
    suspend: read('suspend', WORDS.suspend),
  };
  if (cron === undefined || errors.length > 0) return { ok: false, errors };
  return { ok: true, settings: { cron, ...settings } };
}

function readSchedule(text: string | undefined, errors: string[]): ZonedCron['cron'] | undefined {
  if (text === undefined) {
    errors.push('cron.schedule is missing: give one, for example "0 3 * * *"');
    return undefined;
  }
  const cron = parseCron(text);
  if (cron === undefined) {
    const expected =
      'use five fields (minute, hour, day of month, month, day of week), for example "*/5 2-4 * * 1-5", or @hourly, @daily, @weekly, @monthly, @yearly';
    errors.push(wrong('schedule', text, expected));
  } else if (nextTime({ cron, timezone: '' }, 0) === undefined) {
    errors.push(wrong('schedule', text, 'no month has such a day, so it would never run'));
  }
  return cron;
}

const wrong = (key: string, text: string, expected: string) =>
  `${CRON_PREFIX}${key} ${JSON.stringify(text)} is not valid: ${expected}`;

function unknownLabel(key: string): string {
  const meant = nearest(key, KEYS);
  const hint =
    meant === undefined ? `use one of ${KEYS.join(', ')}` : `did you mean ${CRON_PREFIX}${meant}?`;
  return `${CRON_PREFIX}${key} is unknown: ${hint}`;
}

/** Stored labels are never changed: read once, remembered as long as they live. */
const remembered = new WeakMap<Labels, CronSettings | undefined>();

/** When the service runs; undefined: it is not a job, or has no schedule. Wrong labels were refused when it was declared. */
export function cronOf(spec: ServiceSpec | undefined): CronSettings | undefined {
  if (spec === undefined || !isJob(spec)) return undefined;
  if (!remembered.has(spec.labels)) {
    const result = parseCronLabels(spec.labels);
    remembered.set(spec.labels, result?.ok === true ? result.settings : undefined);
  }
  return remembered.get(spec.labels);
}

/** Whether both run at the same times. */
export function hasSameSchedule(a: ServiceSpec, b: ServiceSpec): boolean {
  const defaults = { schedule: '', 'time-zone': 'UTC', suspend: 'false' };
  return Object.entries(defaults).every(([key, otherwise]) => {
    const label = `${CRON_PREFIX}${key}`;
    return (a.labels[label] ?? otherwise) === (b.labels[label] ?? otherwise);
  });
}

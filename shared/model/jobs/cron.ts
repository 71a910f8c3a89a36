import { momentOf, offsetMs } from './time-zone.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/**
 * Maximum number of days to search. 29 February falls on every weekday within 28 years, or within 40 years around 2100.
 */
const MAX_DAYS = 41 * 366;
/** The largest clock change of any time zone, apart from zones that moved across the date line. */
const MAX_CHANGE_MS = 3 * HOUR_MS;

/** The values that each of the five cron fields matches. */
export type Cron = Readonly<{
  minutes: ReadonlySet<number>;
  hours: ReadonlySet<number>;
  days: ReadonlySet<number>;
  months: ReadonlySet<number>;
  /** 0 is Sunday. */
  weekdays: ReadonlySet<number>;
  /** Whether both the day of the month and the weekday are restricted. In that case, a match of either one suffices. */
  eitherDay: boolean;
}>;

const MONTHS = 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ');
const NICKNAMES = new Map([
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
  ['@monthly', '0 0 1 * *'],
  ['@weekly', '0 0 * * 0'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@hourly', '0 * * * *'],
]);
const WEEKDAYS = 'sun mon tue wed thu fri sat'.split(' ');

/**
 * Parses a schedule in Vixie cron syntax, or returns undefined if it is invalid. The five fields support `*`, lists,
 * ranges, steps, month and weekday names, and 7 for Sunday. Shortcuts such as `@daily` are also accepted.
 */
export function parseCron(text: string): Cron | undefined {
  const normalized = text.trim().toLowerCase();
  const fields = (NICKNAMES.get(normalized) ?? normalized).split(/\s+/);
  const [minute, hour, day, month, weekday] = fields;
  if (
    fields.length !== 5 ||
    minute === undefined ||
    hour === undefined ||
    day === undefined ||
    month === undefined ||
    weekday === undefined
  ) {
    return undefined;
  }
  const minutes = parseField(minute, 0, 59, []);
  const hours = parseField(hour, 0, 23, []);
  const days = parseField(day, 1, 31, []);
  const months = parseField(month, 1, 12, MONTHS);
  const weekdays = parseField(weekday, 0, 7, WEEKDAYS);
  if (!(minutes && hours && days && months && weekdays)) return undefined;
  if (weekdays.has(7)) weekdays.add(0);
  const eitherDay = !day.startsWith('*') && !weekday.startsWith('*');
  return { minutes, hours, days, months, weekdays, eitherDay };
}

function parseField(
  text: string,
  low: number,
  high: number,
  names: readonly string[],
): Set<number> | undefined {
  const values = new Set<number>();
  const number = (token: string): number => {
    const named = names.indexOf(token);
    if (named >= 0) return named + low;
    return /^\d{1,2}$/.test(token) ? Number(token) : Number.NaN;
  };
  for (const part of text.split(',')) {
    const [, range = '', step] = /^([^/]+)(?:\/(\d{1,2}))?$/.exec(part) ?? [];
    const [first = '', last, ...rest] = range.split('-');
    const all = range === '*';
    const from = all ? low : number(first);
    const single = last === undefined && step === undefined;
    const to = all ? high : last !== undefined ? number(last) : single ? from : high;
    const by = step === undefined ? 1 : Number(step);
    // Comparisons with NaN are false, so this also rejects values that are not numbers.
    const isValid = from >= low && to <= high && from <= to && by >= 1 && rest.length === 0;
    if (!isValid) return undefined;
    for (let value = from; value <= to; value += by) values.add(value);
  }
  return values;
}

/** A schedule in a time zone. An empty zone means UTC. */
export type ZonedCron = Readonly<{ cron: Cron; timezone: string }>;

/**
 * Returns the first scheduled time after `afterMs`, or undefined if there is none, as for 30 February. A local time
 * that is skipped by a daylight saving change fires at the moment of the change, and a repeated local time fires once.
 * A schedule that matches every hour follows elapsed time instead, so clock changes do not affect it.
 */
export function nextTime(zoned: ZonedCron, afterMs: number): number | undefined {
  const { cron, timezone } = zoned;
  const earliestMs = afterMs + offsetMs(timezone, afterMs) - MAX_CHANGE_MS;
  const first = Math.floor(earliestMs / DAY_MS);
  for (let day = first; day < first + MAX_DAYS; day++) {
    if (!matchesDay(cron, day)) continue;
    const found =
      cron.hours.size === 24
        ? nextOfEveryHour(zoned, day, afterMs)
        : nextOfDay(zoned, day, earliestMs, afterMs);
    if (found !== undefined) return found;
  }
  return undefined;
}

function nextOfDay(
  { cron, timezone }: ZonedCron,
  day: number,
  earliestMs: number,
  afterMs: number,
): number | undefined {
  for (let hour = 0; hour < 24; hour++) {
    const hourMs = day * DAY_MS + hour * HOUR_MS;
    if (!cron.hours.has(hour) || hourMs + HOUR_MS <= earliestMs) continue;
    for (let minute = 0; minute < 60; minute++) {
      if (!cron.minutes.has(minute)) continue;
      const atMs = momentOf(timezone, hourMs + minute * MINUTE_MS);
      if (atMs > afterMs) return atMs;
    }
  }
  return undefined;
}

function nextOfEveryHour(
  { cron, timezone }: ZonedCron,
  day: number,
  afterMs: number,
): number | undefined {
  const endMs = momentOf(timezone, (day + 1) * DAY_MS);
  const nextMinuteMs = (Math.floor(afterMs / MINUTE_MS) + 1) * MINUTE_MS;
  let atMs = Math.max(nextMinuteMs, momentOf(timezone, day * DAY_MS));
  for (; atMs < endMs; atMs += MINUTE_MS) {
    const localMs = atMs + offsetMs(timezone, atMs);
    if (cron.minutes.has(new Date(localMs).getUTCMinutes())) return atMs;
  }
  return undefined;
}

/** Returns the last scheduled time after `afterMs` and at or before `untilMs`, or undefined if there is none. */
export function lastTime(zoned: ZonedCron, afterMs: number, untilMs: number): number | undefined {
  const firstMs = nextTime(zoned, afterMs);
  if (firstMs === undefined || firstMs > untilMs) return undefined;
  // A binary search takes about twenty steps, regardless of how many scheduled times are in the range.
  let [lowMs, highMs] = [firstMs, untilMs];
  while (lowMs < highMs) {
    const middleMs = Math.floor((lowMs + highMs) / 2);
    const nextMs = nextTime(zoned, middleMs);
    if (nextMs !== undefined && nextMs <= untilMs) lowMs = nextMs;
    else highMs = middleMs;
  }
  return lowMs;
}

/** Reports whether the schedule matches a day. `day` counts days since 1970 in the local calendar. */
export function matchesDay(cron: Cron, day: number): boolean {
  const date = new Date(day * DAY_MS);
  if (!cron.months.has(date.getUTCMonth() + 1)) return false;
  const byDate = cron.days.has(date.getUTCDate());
  const byWeekday = cron.weekdays.has(date.getUTCDay());
  return cron.eitherDay ? byDate || byWeekday : byDate && byWeekday;
}

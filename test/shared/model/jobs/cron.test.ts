import test from 'ava';
import { lastTime, matchesDay, nextTime, parseCron } from '../../../../shared/model/jobs/cron.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

const MINUTE_MS = 60_000;
const iso = (atMs: number | undefined) =>
  atMs === undefined ? 'never' : new Date(atMs).toISOString().slice(0, 16);

function zoned(text: string, timezone: string) {
  const cron = parseCron(text);
  if (cron === undefined) throw new Error(`${text} is not valid`);
  return { cron, timezone };
}

/** Each row has a schedule, a time zone, a start time and the expected next times. All times are in UTC. */
const ROWS: readonly [string, string, string, ...string[]][] = [
  ['*/5 2-4 * * 1-5', '', '2026-11-20T04:50', '2026-11-20T04:55', '2026-11-23T02:00'],
  ['0 3 * * *', '', '2026-11-20T03:00', '2026-11-21T03:00'],
  ['@daily', 'Europe/Berlin', '2026-11-20T12:00', '2026-11-20T23:00', '2026-11-21T23:00'],
  ['@hourly', '', '2026-11-20T12:00', '2026-11-20T13:00'],
  ['@weekly', '', '2026-11-20T12:00', '2026-11-22T00:00'],
  ['@monthly', '', '2026-11-20T12:00', '2026-12-01T00:00'],
  ['@yearly', '', '2026-11-20T12:00', '2027-01-01T00:00'],
  ['0 0 * feb mon', '', '2026-11-20T12:00', '2027-02-01T00:00', '2027-02-08T00:00'],
  ['0 0 13 * fri', '', '2026-11-12T12:00', '2026-11-13T00:00', '2026-11-20T00:00'],
  ['0 0 13 * fri', '', '2026-12-12T12:00', '2026-12-13T00:00', '2026-12-18T00:00'],
  ['0 0 29 2 *', '', '2026-11-20T12:00', '2028-02-29T00:00', '2032-02-29T00:00'],
  ['0 0 29 2 *', '', '2096-03-01T00:00', '2104-02-29T00:00'],
  ['0 0 29 2 */7', '', '2026-11-20T12:00', '2032-02-29T00:00', '2060-02-29T00:00'],
  ['0 0 30 2 *', '', '2026-11-20T12:00', 'never'],
  ['0 0 31 4,6,9,11 *', '', '2026-11-20T12:00', 'never'],
  // Clocks go forward in Berlin on 29 March 2026 at 2:00 (1:00 UTC) and back on 25 October at 3:00 (1:00 UTC).
  ['30 2 * * *', 'Europe/Berlin', '2026-03-28T12:00', '2026-03-29T01:00', '2026-03-30T00:30'],
  ['*/5 2 * * *', 'Europe/Berlin', '2026-03-29T00:00', '2026-03-29T01:00', '2026-03-30T00:00'],
  ['0 2,3 * * *', 'Europe/Berlin', '2026-03-29T00:00', '2026-03-29T01:00', '2026-03-30T00:00'],
  ['30 2 * * *', 'Europe/Berlin', '2026-10-24T12:00', '2026-10-25T00:30', '2026-10-26T01:30'],
  // An hourly schedule runs once per elapsed hour, regardless of clock changes.
  ['30 * * * *', 'Europe/Berlin', '2026-03-29T00:00', '2026-03-29T00:30', '2026-03-29T01:30'],
  ['30 * * * *', 'Europe/Berlin', '2026-10-25T00:00', '2026-10-25T00:30', '2026-10-25T01:30'],
  // Havana's clocks go forward at midnight, and back from 1:00 to midnight.
  ['0 0 * * *', 'America/Havana', '2026-03-07T12:00', '2026-03-08T05:00', '2026-03-09T04:00'],
  ['0 0 * * *', 'America/Havana', '2026-10-31T12:00', '2026-11-01T04:00', '2026-11-02T05:00'],
];

for (const [cron, timezone, after, ...expected] of ROWS) {
  test(`${cron} ${timezone} after ${after} is ${expected.join(', ')}`, (t) => {
    let atMs: number | undefined = Date.parse(`${after}Z`);
    for (const one of expected) {
      atMs = nextTime(zoned(cron, timezone), atMs ?? 0);
      t.is(iso(atMs), one);
    }
  });
}

/** Test windows around daylight saving changes, and some without a change. */
const WINDOWS: readonly [zone: string, from: string][] = [
  ['', '2028-02-27'],
  ['Europe/Berlin', '2026-03-28'],
  ['Europe/Berlin', '2026-10-24'],
  ['America/New_York', '2026-03-07'],
  ['America/New_York', '2026-10-31'],
  ['America/Havana', '2026-03-07'],
  ['America/Havana', '2026-10-31'],
  ['Australia/Lord_Howe', '2026-10-03'], // The clocks change by half an hour.
  ['Australia/Lord_Howe', '2026-04-04'],
  ['Asia/Kathmandu', '2026-12-30'],
];
const WINDOW_MINUTES = 3 * 1440;

/** Returns the local time at each minute of a window, as if it were UTC. It is independent of the code under test. */
function localTimes(timeZone: string, fromMs: number): number[] {
  const format = new Intl.DateTimeFormat('sv-SE', {
    timeZone: timeZone || 'UTC',
    dateStyle: 'short',
    timeStyle: 'short',
  });
  return Array.from({ length: WINDOW_MINUTES }, (_, minute) =>
    Date.parse(`${format.format(fromMs + minute * MINUTE_MS).replace(' ', 'T')}Z`),
  );
}

/** Reference implementation that finds all scheduled times in the window by checking every minute. */
function plainSearch({ cron }: ReturnType<typeof zoned>, local: readonly number[]): number[] {
  const matches = (atMs: number) => {
    const date = new Date(atMs);
    return (
      cron.minutes.has(date.getUTCMinutes()) &&
      cron.hours.has(date.getUTCHours()) &&
      matchesDay(cron, Math.floor(atMs / (1440 * MINUTE_MS)))
    );
  };
  const found: number[] = [];
  let latestMs = (local[0] ?? 0) - MINUTE_MS;
  local.forEach((atMs, minute) => {
    if (cron.hours.size === 24) {
      if (matches(atMs)) found.push(minute);
      return;
    }
    // Include local times that a clock change just skipped, and exclude local times that are being repeated.
    let isDue = false;
    for (let one = latestMs + MINUTE_MS; one <= atMs; one += MINUTE_MS) isDue ||= matches(one);
    if (isDue) found.push(minute);
    latestMs = Math.max(latestMs, atMs);
  });
  return found;
}

function randomCron(random: SeededRandom): string {
  const number = (low: number, high: number) => low + Math.floor(random.next() * (high - low + 1));
  const field = (low: number, high: number) => {
    const kind = random.next();
    if (kind < 0.3) return '*';
    if (kind < 0.5) return `*/${number(2, 12)}`;
    if (kind < 0.7) return `${number(low, high)},${number(low, high)}`;
    const from = number(low, high);
    return kind < 0.8 ? String(from) : `${from}-${number(from, high)}`;
  };
  const day = random.next() < 0.6 ? '*' : field(1, 31);
  const weekday = random.next() < 0.6 ? '*' : field(0, 7);
  // Favor the hours in which clocks change.
  const hour = random.next() < 0.5 ? field(0, 4) : field(0, 23);
  return `${field(0, 59)} ${hour} ${day} * ${weekday}`;
}

for (const [timezone, from] of WINDOWS) {
  test(`the next and previous times match a brute-force search in ${timezone || 'UTC'} from ${from}`, (t) => {
    const fromMs = Date.parse(`${from}T00:00Z`);
    const local = localTimes(timezone, fromMs);
    for (let seed = 1; seed <= 150; seed++) {
      const random = new SeededRandom(seed);
      const text = randomCron(random);
      const schedule = zoned(text, timezone);
      const found = plainSearch(schedule, local).map((minute) => fromMs + minute * MINUTE_MS);
      const afterMs = fromMs + Math.floor(random.next() * WINDOW_MINUTES * MINUTE_MS);
      const endMs = fromMs + (WINDOW_MINUTES - 1) * MINUTE_MS;
      const nextMs = nextTime(schedule, afterMs);
      const expected = found.find((atMs) => atMs > afterMs);
      const what = `seed ${seed}: ${text} after ${new Date(afterMs).toISOString()}`;
      if (expected !== undefined) t.is(iso(nextMs), iso(expected), what);
      else t.true(nextMs === undefined || nextMs > endMs, what);
      const last = found.findLast((atMs) => atMs <= afterMs);
      t.is(iso(lastTime(schedule, fromMs - 1, afterMs)), iso(last), `${what}, the last`);
    }
  });
}

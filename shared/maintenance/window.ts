const DAYS = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];
const TIME = '([01]?\\d|2[0-3]):([0-5]\\d)';
const WINDOW = new RegExp(`^([a-z]{3}(?:,[a-z]{3}){0,6}) ${TIME}-${TIME}$`);
const DAY_MINUTES = 24 * 60;

export const WINDOW_EXAMPLE = '"Sun 03:00-05:00" or "Sat,Sun 23:00-01:00"';

/** When a window opens, as a cron expression, and how long it stays open. */
export type WindowTimes = Readonly<{ cron: string; durationMs: number }>;

/** Parses a weekly window. An end before the start is on the next day. Returns undefined for an invalid or empty window. */
export function parseWindow(text: string): WindowTimes | undefined {
  const [, names, ...digits] = WINDOW.exec(text.toLowerCase()) ?? [];
  const days = names?.split(',').map((name) => DAYS.indexOf(name));
  if (days === undefined || days.includes(-1)) return undefined;
  const [hour = 0, minute = 0, endHour = 0, endMinute = 0] = digits.map(Number);
  const minutes = (60 * (endHour - hour) + endMinute - minute + DAY_MINUTES) % DAY_MINUTES;
  if (minutes === 0) return undefined;
  return { cron: `${minute} ${hour} * * ${days.join(',')}`, durationMs: minutes * 60_000 };
}

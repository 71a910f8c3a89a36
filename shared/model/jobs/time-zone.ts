const MINUTE_MS = 60_000;
const QUARTER_MS = 15 * MINUTE_MS;
const DAY_MS = 24 * 60 * MINUTE_MS;

/** Reports whether the runtime supports an IANA time zone name. An empty name means UTC. */
export function isTimeZone(name: string): boolean {
  try {
    formatterOf(name);
    return true;
  } catch (error) {
    if (error instanceof RangeError) return false;
    throw error;
  }
}

/**
 * Converts a local time, encoded as if it were UTC, to a UTC timestamp. A repeated local time maps to its first
 * occurrence, and a skipped one maps to the moment when the clocks go forward.
 */
export function momentOf(timezone: string, localMs: number): number {
  const before = offsetMs(timezone, localMs - DAY_MS);
  const candidate = localMs - before;
  const after = offsetMs(timezone, candidate);
  if (after === before) return candidate;
  const moved = localMs - after;
  if (offsetMs(timezone, moved) === after) return moved;
  let changeMs = Math.ceil(moved / QUARTER_MS) * QUARTER_MS;
  while (changeMs < candidate && offsetMs(timezone, changeMs) !== after) changeMs += QUARTER_MS;
  return changeMs;
}

// ---- Cached date formatters and UTC offsets, by time zone -----------------------------------

const MAX_CACHED = 1_000;
const formatters = new Map<string, Intl.DateTimeFormat>();
const offsets = new Map<string, number>();

function formatterOf(timezone: string): Intl.DateTimeFormat {
  const known = formatters.get(timezone);
  if (known) return known;
  const created = new Intl.DateTimeFormat('en-US', {
    timeZone: timezone === '' ? 'UTC' : timezone,
    hourCycle: 'h23',
    year: 'numeric',
    month: 'numeric',
    day: 'numeric',
    hour: 'numeric',
    minute: 'numeric',
    second: 'numeric',
  });
  return cacheValue(formatters, timezone, created);
}

/**
 * Returns how far local time is ahead of UTC. Offsets change only on quarter hours, so results are cached per quarter
 * hour.
 */
export function offsetMs(timezone: string, utcMs: number): number {
  if (timezone === '' || timezone === 'UTC') return 0;
  const quarter = Math.floor(utcMs / QUARTER_MS);
  const key = `${quarter} ${timezone}`;
  const known = offsets.get(key);
  if (known !== undefined) return known;
  const atMs = quarter * QUARTER_MS;
  const part: Record<string, number> = {};
  for (const { type, value } of formatterOf(timezone).formatToParts(atMs))
    part[type] = Number(value);
  const { year = 0, month = 1, day = 1, hour = 0, minute = 0, second = 0 } = part;
  return cacheValue(offsets, key, Date.UTC(year, month - 1, day, hour, minute, second) - atMs);
}

function cacheValue<V>(map: Map<string, V>, key: string, value: V): V {
  if (map.size >= MAX_CACHED) map.clear();
  map.set(key, value);
  return value;
}

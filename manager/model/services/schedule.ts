import { nsToMs } from '../../../shared/docker/units.ts';
import type { AutoscaleSchedule } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { type Cron, matchesDay, parseCron } from '../../../shared/model/jobs/cron.ts';
import { isTimeZone, offsetMs } from '../../../shared/model/jobs/time-zone.ts';

const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;
/** The largest amount by which any time zone sets its clocks back. The usual amount is one hour. */
const MAX_SET_BACK_MS = 3 * 60 * MINUTE_MS;

/**
 * Returns the time at which an active schedule last fired, or undefined if that was at least its `for` duration ago. A
 * local time that is skipped by a daylight saving change fires an hour later, and a repeated one fires at its first
 * occurrence.
 */
export function inForceSince(schedule: AutoscaleSchedule, nowMs: number): number | undefined {
  const cron = cronOf(schedule.cron);
  if (cron === undefined || !isTimeZone(schedule.timezone)) return undefined;
  const forMs = nsToMs(schedule.forNs);
  const localNowMs = latestLocalMs(schedule.timezone, nowMs);
  const today = Math.floor(localNowMs / DAY_MS);
  // Search one extra day, because daylight saving changes alter the length of a day.
  const first = Math.floor((localNowMs - forMs) / DAY_MS) - 1;
  for (let day = today; day >= first; day--) {
    if (!matchesDay(cron, day)) continue;
    for (let hour = 23; hour >= 0; hour--) {
      if (!cron.hours.has(hour)) continue;
      for (let minute = 59; minute >= 0; minute--) {
        if (!cron.minutes.has(minute)) continue;
        const localMs = day * DAY_MS + (hour * 60 + minute) * MINUTE_MS;
        if (localMs > localNowMs) continue;
        const firedMs = toUtc(schedule.timezone, localMs);
        if (firedMs <= nowMs) return nowMs - firedMs < forMs ? firedMs : undefined;
      }
    }
  }
  return undefined;
}

/**
 * Returns the latest local time that has occurred. Just after the clocks go back, it is later than the current local
 * time.
 */
function latestLocalMs(timezone: string, nowMs: number): number {
  const before = offsetMs(timezone, nowMs - MAX_SET_BACK_MS);
  return nowMs + Math.max(before, offsetMs(timezone, nowMs));
}

function toUtc(timezone: string, localMs: number): number {
  // Try the UTC offset from before any nearby clock change, which selects the first occurrence of a repeated local
  // time.
  const before = offsetMs(timezone, localMs - DAY_MS);
  const candidate = localMs - before;
  if (offsetMs(timezone, candidate) === before) return candidate;
  const after = offsetMs(timezone, candidate);
  const moved = localMs - after;
  // A skipped local time matches neither offset. Using the old offset delays it by the skipped amount.
  return offsetMs(timezone, moved) === after ? moved : candidate;
}

const MAX_CACHED = 1_000;
const crons = new Map<string, Cron | undefined>();

/** Parses a cron expression and caches the result. */
function cronOf(text: string): Cron | undefined {
  if (!crons.has(text)) {
    if (crons.size >= MAX_CACHED) crons.clear();
    crons.set(text, parseCron(text));
  }
  return crons.get(text);
}

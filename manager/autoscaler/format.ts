import { formatBinarySize } from '../../shared/docker/size.ts';
import { unreachable } from '../../shared/unreachable.ts';

/** The unit in which a metric is displayed. */
export type Unit = 'percent' | 'cores' | 'bytes' | 'bytes/s' | '/s' | 'ms' | '';

export function tasks(count: number): string {
  return count === 1 ? '1 task' : `${count} tasks`;
}

/** Formats the time of day in UTC, for example 14:05:10. */
export function formatTime(atMs: number): string {
  // Most decisions format a time, and `Date.toISOString` takes longer than the rest of a message.
  const part = (unitMs: number, count: number) => {
    const value = ((Math.floor(atMs / unitMs) % count) + count) % count;
    return value < 10 ? `0${value}` : value;
  };
  return `${part(3_600_000, 24)}:${part(60_000, 60)}:${part(1000, 60)}`;
}

/** Like `formatTime`, but adds the date if it is not today, for example 2026-11-23 14:05:10. */
export function formatDateTime(atMs: number, nowMs: number): string {
  const day = (ms: number) => new Date(ms).toISOString().slice(0, 10);
  return day(atMs) === day(nowMs) ? formatTime(atMs) : `${day(atMs)} ${formatTime(atMs)}`;
}

export function formatSeconds(ms: number): string {
  return `${round(ms / 1000, ms < 10_000 ? 1 : 0)} s`;
}

export function percent(share: number): string {
  return `${round(share * 100, 1)} %`;
}

export function quantity(value: number, unit: Unit): string {
  switch (unit) {
    case 'percent':
      return percent(value);
    case 'cores':
      return `${round(value, 3)} cores`;
    case 'bytes':
      return formatBinarySize(value, ' ');
    case 'bytes/s':
      return `${formatBinarySize(value, ' ')}/s`;
    case '/s':
      return `${round(value, 1)}/s`;
    case 'ms':
      return `${round(value, value < 10 ? 1 : 0)} ms`;
    case '':
      return String(round(value, 1));
    default:
      return unreachable(unit);
  }
}

function round(value: number, digits: number): number {
  const scale = 10 ** digits;
  return Math.round(value * scale) / scale;
}

import { parseSignedDuration } from '../../../../shared/docker/duration.ts';
import { HttpError } from '../../http/http.ts';

/**
 * Parses a `since` or `until` value, which is Unix seconds with an optional fraction, an RFC 3339 time, or a Go
 * duration before now. Returns milliseconds since 1970, or undefined if the value is empty. Throws HttpError 400.
 */
export function parseTime(name: string, raw: string | null, nowMs: number): number | undefined {
  if (raw === null || raw === '') return undefined;
  if (/^-?\d{1,19}(\.\d+)?$/.test(raw)) return Number(raw) * 1000;
  const duration = parseSignedDuration(raw);
  if (duration !== undefined) return nowMs - duration;
  const at = /^\d{4}-\d{2}-\d{2}/.test(raw) ? Date.parse(raw) : Number.NaN;
  if (Number.isNaN(at)) {
    throw new HttpError(
      400,
      `invalid value for "${name}": "${raw}" is not a Unix time, RFC 3339 time or duration such as 90m or 48h`,
    );
  }
  return at;
}

/** Parses like `parseTime`, to the nanosecond. Clients resume a stream one nanosecond after the last item that they received. */
export function parseTimeNs(name: string, raw: string | null, nowMs: number): bigint | undefined {
  const ms = parseTime(name, raw, nowMs);
  if (ms === undefined || raw === null) return undefined;
  const [, seconds, fraction = ''] = /^(\d+)(?:\.(\d{1,9})\d*)?$/.exec(raw) ?? [];
  if (seconds !== undefined) return BigInt(seconds + fraction.padEnd(9, '0'));
  return /^\d{4}-/.test(raw) ? nanoseconds(raw) : BigInt(Math.round(ms)) * 1_000_000n;
}

/** Inclusive bounds in nanoseconds since 1970. */
export type TimeRange = Readonly<{ sinceNs: bigint | undefined; untilNs: bigint | undefined }>;

/** Returns the parameters `since` and `until`. As in Docker's logs, 0 means no bound. Throws HttpError 400. */
export function timeRange(query: URLSearchParams, nowMs: number): TimeRange {
  const bound = (name: string) =>
    query.get(name) === '0' ? undefined : parseTimeNs(name, query.get(name), nowMs);
  return { sinceNs: bound('since'), untilNs: bound('until') };
}

export function isInRange(atNs: bigint, { sinceNs, untilNs }: TimeRange): boolean {
  return atNs >= (sinceNs ?? atNs) && atNs <= (untilNs ?? atNs);
}

/**
 * Converts an RFC 3339 time with up to nine fractional digits to nanoseconds since 1970. Returns 0 for an empty or
 * invalid time.
 */
export function nanoseconds(at: string): bigint {
  const ms = Date.parse(at);
  if (Number.isNaN(ms)) return 0n;
  const [, fraction = ''] = /\.(\d{1,9})/.exec(at) ?? [];
  return BigInt(Math.floor(ms / 1000)) * 1_000_000_000n + BigInt(fraction.padEnd(9, '0'));
}

type Headers = Readonly<{ 'retry-after'?: string | undefined; date?: string | undefined }>;

/**
 * Returns the delay that a response requests with `Retry-After`, as seconds or as a date. A date is compared with the
 * response's own `Date`, so that the clock of this host need not agree with the server's. HTTP allows only whole
 * seconds, but some chat services send fractions.
 */
export function retryAfterMs(headers: Headers, nowMs: number): number | undefined {
  const value = headers['retry-after']?.trim() ?? '';
  if (/^\d+(\.\d+)?$/.test(value)) return Math.ceil(Number(value) * 1000);
  const untilMs = httpDateMs(value);
  if (untilMs === undefined) return undefined;
  return Math.max(0, untilMs - (httpDateMs(headers.date ?? '') ?? nowMs));
}

/** All three HTTP date formats start with the weekday and are in GMT, which the asctime format omits. */
function httpDateMs(value: string): number | undefined {
  if (!/^(Mon|Tue|Wed|Thu|Fri|Sat|Sun)/.test(value)) return undefined;
  const ms = Date.parse(value.endsWith('GMT') ? value : `${value} GMT`);
  return Number.isNaN(ms) ? undefined : ms;
}

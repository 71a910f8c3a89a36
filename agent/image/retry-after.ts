type Response = Readonly<{
  status: number;
  headers: Readonly<{ 'retry-after'?: string | undefined; date?: string | undefined }>;
}>;

/**
 * Returns the delay that a 429 or 503 response requests with `Retry-After`, as seconds or as a date. A date is compared with
 * the response's own `Date`, so that the clock of this host need not agree with the registry's.
 */
export function retryAfterMs({ status, headers }: Response, nowMs: number): number | undefined {
  if (status !== 429 && status !== 503) return undefined;
  const value = headers['retry-after']?.trim() ?? '';
  if (/^\d+$/.test(value)) return Number(value) * 1000;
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

import { type Clock, sleep } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';
import { retryAfterMs } from '../../../shared/net/retry-after.ts';
import type { HttpResponse } from '../../host/http/io/http.ts';
import type { ImageProgress } from '../types.ts';

/** Enables waiting for `Retry-After`. Each wait is reported to `onProgress`. */
export type Throttling = Readonly<{ clock: Clock; onProgress?: (line: ImageProgress) => void }>;

/** Maximum total wait for one request. A quota that resets later than this is reported as an error. */
const MAX_WAIT_MS = 120_000;
const MIN_WAIT_MS = 1_000;
const MAX_WAITS = 5;

/** Sends a request, and repeats it after the delay that the response requests. Returns the last response. */
export async function honoringRetryAfter(
  send: () => Promise<HttpResponse>,
  throttling: Throttling | undefined,
  signal: AbortSignal,
): Promise<HttpResponse> {
  let waitedMs = 0;
  for (let waits = 0; ; waits += 1) {
    const response = await send();
    const requestedMs = throttling && requestedDelayMs(response, throttling.clock.now());
    if (throttling === undefined || requestedMs === undefined) return response;
    const delayMs = Math.max(requestedMs, MIN_WAIT_MS);
    waitedMs += delayMs;
    if (waitedMs > MAX_WAIT_MS || waits === MAX_WAITS) return response;
    response.body.resume();
    const { host } = new URL(response.url);
    throttling.onProgress?.({
      status: `${host} responded with status ${response.status}, retrying in ${Math.ceil(delayMs / 1000)} s`,
    });
    await sleep(throttling.clock, delayMs, signal);
  }
}

/**
 * Returns the error for a 429 or another unexpected status. If the response has a `Retry-After` header, the error is
 * marked as final, so that `withRetries` does not repeat the request.
 */
export function statusError(response: HttpResponse, detail: string | undefined): ShoalError {
  const { status, url, headers } = response;
  const isDeferred = requestedDelayMs(response, 0) !== undefined;
  const when = isDeferred ? ` (Retry-After: ${headers['retry-after']})` : '';
  const options = isDeferred ? { cause: { code: 'EFINAL' } } : {};
  if (status === 429) {
    const why = detail?.replace(/^toomanyrequests: /, '') ?? 'registry rate limit exceeded';
    return new ShoalError('resource-exhausted', `toomanyrequests: ${why}${when}`, options);
  }
  const message = `${url}: received unexpected HTTP status: ${status}${detail ? ` (${detail})` : ''}`;
  return new ShoalError('unavailable', `${message}${when}`, options);
}

function requestedDelayMs({ status, headers }: HttpResponse, nowMs: number): number | undefined {
  return status === 429 || status === 503 ? retryAfterMs(headers, nowMs) : undefined;
}

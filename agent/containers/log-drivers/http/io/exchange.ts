import type { Clock } from '../../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { type JsonFields, jsonFields } from '../../../../../shared/json-fields.ts';
import { redact } from '../../../../../shared/redact.ts';
import {
  HttpClient,
  type HttpOptions,
  type HttpRequest,
  readBody,
} from '../../../../host/http/io/http.ts';

export type Answer = Readonly<{ status: number; text: string; fields: JsonFields }>;
/**
 * Sends one HTTP request and reads the whole response. Throws ShoalError `unavailable` on a network error or timeout.
 */
export type Exchange = (url: string, request?: Omit<HttpRequest, 'signal'>) => Promise<Answer>;

const ANSWER_MAX_BYTES = 1 << 20;

export function exchangeBy(clock: Clock, options: HttpOptions, withinMs = 30_000): Exchange {
  const client = new HttpClient(options);
  return async (url, request) => {
    const late = new AbortController();
    const { signal } = late;
    const timer = clock.after(withinMs, () => late.abort());
    try {
      const response = await client.fetch(url, { ...request, signal, redirect: 'manual' });
      const text = (await readBody(response, ANSWER_MAX_BYTES)).toString();
      return { status: response.status, text, fields: jsonFields(text) };
    } catch (error) {
      // Avoid the HTTP client's own message. It contains advice for registries and the URL path, which is a secret on
      // ECS.
      const cause = error instanceof Error ? error.cause : undefined;
      const why = signal.aborted
        ? `no response within ${withinMs / 1_000} s`
        : messageOf(cause ?? '') || messageOf(error);
      const { origin, pathname } = new URL(url);
      throw new ShoalError('unavailable', `${origin}: ${redact(why, [pathname])}`, { cause });
    } finally {
      timer.cancel();
    }
  };
}

/** Returns the error for an unsuccessful response, with the request's secrets redacted. */
export function refusal(
  who: string,
  { status, text }: Answer,
  secrets: readonly string[],
): ShoalError {
  // Some JSON encoders escape slashes, which would hide a secret from redact().
  const said = redact(text.replaceAll('\\/', '/'), secrets);
  return new ShoalError('unavailable', `${who} responded with status ${status}: ${said}`);
}

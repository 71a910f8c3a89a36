import type { Clock } from '../../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { withDeadline } from '../../../../../shared/io/http-request.ts';
import { type JsonFields, jsonFields } from '../../../../../shared/json/fields.ts';
import { redact } from '../../../../../shared/text/redact.ts';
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

const MAX_RESPONSE_BYTES = 1 << 20;

export function exchangeBy(clock: Clock, options: HttpOptions, timeoutMs = 30_000): Exchange {
  const client = new HttpClient(options);
  return async (url, request) => {
    try {
      return await withDeadline(clock, timeoutMs, async (signal) => {
        const response = await client.fetch(url, { ...request, signal, redirect: 'manual' });
        const text = (await readBody(response, MAX_RESPONSE_BYTES)).toString();
        return { status: response.status, text, fields: jsonFields(text) };
      });
    } catch (error) {
      // Prefer the underlying cause to the HTTP client's error message. That message contains advice that only applies
      // to registries, and the URL path, which is a secret for the Amazon ECS credentials endpoint.
      const cause = error instanceof Error ? error.cause : undefined;
      const reason = messageOf(cause ?? '') || messageOf(error);
      const { origin, pathname } = new URL(url);
      throw new ShoalError('unavailable', `${origin}: ${redact(reason, [pathname])}`, { cause });
    }
  };
}

/** Returns the error for an unsuccessful response, with the request's secrets redacted. */
export function responseError(
  server: string,
  { status, text }: Answer,
  secrets: readonly string[],
): ShoalError {
  // Some JSON encoders escape slashes, which would hide a secret from redact().
  const message = redact(text.replaceAll('\\/', '/'), secrets);
  return new ShoalError('unavailable', `${server} responded with status ${status}: ${message}`);
}

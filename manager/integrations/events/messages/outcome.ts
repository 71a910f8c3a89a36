// The retry rules of the services.

import { asNumber, asString, jsonFields } from '../../../../shared/json/fields.ts';
import { retryAfterMs } from '../../../../shared/net/retry-after.ts';
import type { HttpService } from './services.ts';

/** The result of one attempt to send a message. */
export type Outcome = Readonly<{
  /**
   * - `sent`: the service accepted the message, for at least one recipient.
   * - `retry`: the failure is temporary.
   * - `rejected`: the service does not accept this message, which must not be repeated.
   * - `refused`: the service does not accept the sink's address or credentials. Its administrator can change that.
   * - `revoked`: the webhook no longer works, and its URL must not be used again.
   */
  kind: 'sent' | 'retry' | 'rejected' | 'refused' | 'revoked';
  /** Empty if all recipients got the message. */
  error: string;
  /** The pause that the service requires before the next request. */
  waitMs?: number;
  /** The mail recipients that the server rejected temporarily, although it accepted others. */
  deferred?: readonly string[];
}>;

export type Response = Readonly<{
  status: number;
  headers: Readonly<Record<string, string | string[] | undefined>>;
  text: string;
}>;

const MAX_WAIT_MS = 86_400_000;

/** Classifies a service's response. The error can contain the server's text, so the caller must redact it. */
export function httpOutcome(service: HttpService, response: Response, nowMs: number): Outcome {
  const { status, text } = response;
  const waitMs = waitMsOf(response, nowMs);
  const json = jsonFields(text);
  if (status >= 200 && status <= 299) {
    // A mistyped URL can lead to a web page, which also has the status 200.
    const isConfirmed = service === 'slack' ? text.trim() === 'ok' : asString(json.id) !== '';
    if (isConfirmed) return { kind: 'sent', error: '', waitMs };
    const error = `the server returned status ${status}, but not the confirmation of ${service}: check the URL`;
    return { kind: 'rejected', error, waitMs };
  }
  // Slack returns a code such as `no_service`. Discord and ntfy return JSON.
  const reason = /^[a-z_]{1,64}$/.test(text)
    ? text
    : asString(json.message) || asString(json.error);
  const error = `the server returned status ${status}${reason && `: ${reason}`}`;
  if (status === 408 || status === 429 || status >= 500) return { kind: 'retry', error, waitMs };
  if (status === 400 || status === 413) return { kind: 'rejected', error, waitMs };
  // A self-hosted ntfy is often behind a proxy, which returns 404 while ntfy is down.
  const isRevoked = service !== 'ntfy' && [401, 403, 404, 410].includes(status);
  return { kind: isRevoked ? 'revoked' : 'refused', error, waitMs };
}

/** Classifies a failed SMTP command by its reply code, which is undefined if the connection failed. */
export function smtpFailure(replyCode: number | undefined, command: string): Outcome['kind'] {
  if (replyCode === undefined || replyCode < 500) return 'retry';
  return command === 'DATA' ? 'rejected' : 'refused';
}

function waitMsOf({ status, headers, text }: Response, nowMs: number): number {
  const standard = {
    'retry-after': asString(headers['retry-after']),
    date: asString(headers.date),
  };
  const waitsMs = [
    retryAfterMs(standard, nowMs) ?? 0,
    status === 429 ? 1000 * asNumber(jsonFields(text).retry_after) : 0,
    // Discord announces an exhausted limit before it rejects a request.
    headers['x-ratelimit-remaining'] === '0'
      ? 1000 * Number(headers['x-ratelimit-reset-after'])
      : 0,
  ];
  return Math.min(MAX_WAIT_MS, Math.ceil(Math.max(0, ...waitsMs.filter(Number.isFinite))));
}
